x-kinto: &kinto
  image: localhost/kinto
  environment: {PYTHONPATH: /kinto, PYTHONPYCACHEPREFIX: /cache, KINTO_INI: /kinto.ini}
  configs: [{source: kinto, target: /kinto.ini}]
  volumes: ["cache:/cache"]

services:
  db:
    image: localhost/postgres
    user: postgres
    restart: unless-stopped
    stop_signal: SIGINT
    environment: {PGDATA: /pgdata, PATH: "/usr/lib/postgresql/17/bin:/usr/bin:/bin"}
    command:
      - sh
      - -ec
      - |
        [ -e /pgdata/PG_VERSION ] || { initdb -E UTF8; echo host all all all trust >>/pgdata/pg_hba.conf; }
        exec postgres -h '*' -k ''
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s, start_period: 3m}
    volumes: ["db:/pgdata"]
  migrate:
    <<: *kinto
    command: python3 -c "from kinto.__main__ import main; exit(main())" migrate
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *kinto
    restart: unless-stopped
    stop_signal: SIGINT
    command: python3 -c "from kinto.__main__ import main; exit(main())" start
    ports: ["8080:8080"]
    depends_on: {migrate: {condition: service_completed_successfully}}

volumes: {db: , cache: }

configs:
  kinto:
    content: |
      [server:main]
      use = egg:waitress#main
      listen = 0.0.0.0:8080
      [app:main]
      use = egg:kinto
      kinto.storage_backend = kinto.core.storage.postgresql
      kinto.storage_url = postgresql+psycopg2://postgres@db/postgres
      kinto.permission_backend = kinto.core.permission.postgresql
      kinto.permission_url = postgresql+psycopg2://postgres@db/postgres
      kinto.userid_hmac_secret = test
      multiauth.policies = basicauth
