# What people add to an application: a container that clients do not need, and jobs in a profile.
x-job: &job
  image: localhost/shop
  profiles: [tools]
  volumes: ["uploads:/uploads", "./dumps:/dumps"]

services:
  web:
    command:
      - sh
      - -c
      - |
        trap exit TERM
        if test -e /data/migrate; then echo >>/data/migrate; sleep 60; busybox mv /data/migrate /data/migrated; fi
        httpd -f -p 8080 -h /www & wait
  worker:
    stop_grace_period: 5m
    command: [sh, -c, "trap 'test -e /data/flush && sleep 170 && busybox rm /data/flush; exit' TERM; sleep 99999 & wait"]
    volumes: ["./data:/data"]
  certbot: {image: localhost/shop, profiles: [certificates], command: [sh, -c, exit 1]}
  exporter:
    image: localhost/shop
    restart: unless-stopped
    command: [sh, -c, "trap exit TERM; until test -e /state/broken; do sleep 1 & wait; done; exit 1"]
    volumes: ["./exporter:/state:ro"]
  dump:
    <<: *job
    command: [busybox, tar, -cf, /dumps/uploads.tar, -C, /uploads, .]
  load:
    <<: *job
    command: [sh, -c, "busybox rm -f /uploads/*; busybox tar -xf /dumps/uploads.tar -C /uploads"]
