# Three nodes and a load balancer on one machine:
#   docker compose up --detach --wait                   the HTTP API (8080), the console (8081), the client port (9090)
#   docker compose exec n1 cairn put user:1 '{"a":1}'   the command line
#   docker compose --profile monitoring up --detach     with Prometheus (9095) and Grafana (3000)
# CAIRN_HTTP_PORT, CAIRN_MANAGEMENT_PORT and CAIRN_CLIENT_PORT choose other published ports.
# Docker Compose 2.20 or newer. All ports are published on loopback: there is no authentication here.

# Docker does not rotate logs by default.
x-logging: &logging
  driver: json-file
  options: { max-size: 20m, max-file: '5' }

x-node: &node # n1 builds the image for all three. It is never looked for in a registry.
  image: ${COMPOSE_PROJECT_NAME:-cairn}
  pull_policy: never
  restart: unless-stopped
  logging: *logging
  # --shutdown-notice, handing over, --shutdown-timeout, the last flush of files.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']

# A node with an empty volume joins the running cluster. Only three empty nodes form a new one.
x-environment: &environment
  CAIRN_DISCOVER: n1=n1:9091,n2=n2:9091,n3=n3:9091
  # The load balancer and Prometheus connect to the management port.
  CAIRN_MANAGEMENT_HOST: 0.0.0.0
  # Whoever reaches a port may use it. deploy/compose-secure.yaml has TLS and authentication.
  CAIRN_INSECURE: 'true'
  CAIRN_SHUTDOWN_NOTICE: 3s
  # It is set only if your shell sets it (docs/operate/upgrade.md).
  CAIRN_UPGRADE_DATA:

services:
  n1:
    <<: *node
    build: .
    environment: { <<: *environment, CAIRN_NODE_ID: n1 }
    volumes: ['n1:/data', 'backup:/backup']
  n2:
    <<: *node
    environment: { <<: *environment, CAIRN_NODE_ID: n2 }
    volumes: ['n2:/data', 'backup:/backup']
  n3:
    <<: *node
    environment: { <<: *environment, CAIRN_NODE_ID: n3 }
    volumes: ['n3:/data', 'backup:/backup']

  haproxy:
    image: haproxy:3.2
    restart: unless-stopped
    logging: *logging
    depends_on: [n1, n2, n3]
    read_only: true
    environment:
      # The address of a killed container refuses nothing, so a request waits this long before it goes elsewhere.
      CONNECT_TIMEOUT: 200ms
      CONNECT_RETRIES: '20'
    # Other users may be unable to read the files of a clone. The process that serves is not root.
    user: root
    cap_drop: [ALL]
    cap_add: [DAC_OVERRIDE, KILL, SETGID, SETUID]
    command: [haproxy, -W, -db, -f, /usr/local/etc/haproxy/haproxy.cfg, -f, /usr/local/etc/haproxy/compose.cfg]
    ports:
      - '127.0.0.1:${CAIRN_HTTP_PORT:-8080}:8080'
      - '127.0.0.1:${CAIRN_MANAGEMENT_PORT:-8081}:8081'
      - '127.0.0.1:${CAIRN_CLIENT_PORT:-9090}:9090'
    volumes:
      - ./deploy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
      - ./deploy/haproxy-compose.cfg:/usr/local/etc/haproxy/compose.cfg:ro

  prometheus:
    image: prom/prometheus:v3.5.0
    profiles: [monitoring]
    restart: unless-stopped
    logging: *logging
    ports: ['127.0.0.1:9095:9090']
    volumes: ['./deploy/prometheus:/etc/prometheus:ro', 'prometheus:/prometheus']

  grafana:
    image: grafana/grafana:12.1.1
    profiles: [monitoring]
    restart: unless-stopped
    logging: *logging
    environment:
      # Who reaches the port may look; changes need the password of admin.
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/cairn.json
    ports: ['127.0.0.1:3000:3000']
    volumes:
      - ./deploy/grafana/datasource.yaml:/etc/grafana/provisioning/datasources/cairn.yaml:ro
      - ./deploy/grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/cairn.yaml:ro
      - ./deploy/grafana/cairn.json:/etc/grafana/dashboards/cairn.json:ro
      - grafana:/var/lib/grafana

volumes:
  backup:
  n1:
  n2:
  n3:
  prometheus:
  grafana:
