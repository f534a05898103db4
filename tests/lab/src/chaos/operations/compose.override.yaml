# What people add to an application: a container that clients do not need, and jobs in a profile.
x-job: &job
  image: localhost/shop
  profiles: [tools]
  volumes: ["uploads:/uploads", "./dumps:/dumps"]

services:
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
