x-common: &common
  image: localhost/shop
  restart: unless-stopped

services:
  web:
    <<: *common
    command: [sh, -c, "trap exit TERM; httpd -f -p 8080 -h /www & wait"]
    ports: ["${PORT}:8080"]
    volumes: ["./data:/data", "uploads:/uploads"]
  worker:
    <<: *common
    command: [sh, -c, "trap exit TERM; echo '<b>ready</b>'; sleep 99999 & wait"]
    volumes: ["uploads:/uploads:ro"]

volumes:
  uploads:
