# docker build -t cairn . && docker run -e CAIRN_INSECURE=true -p 127.0.0.1:8080:8080 -v cairn:/data cairn
# In a container a node listens on all addresses. So it needs TLS, or CAIRN_INSECURE=true: whoever reaches a port
# may use it. deploy/compose-secure.yaml has TLS.
# Debian trixie has the glibc that uWebSockets.js needs, 2.38 or later.
FROM node:26-trixie-slim AS build
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
# The build, then only what runs: production dependencies, uWebSockets.js, DuckDB and the ONNX runtime, without their
# files for other platforms. Files from a clone keep their modes, which a strict umask closes to the image's user.
RUN npm run build \
  && npm pkg delete devDependencies.@duckdb/node-api devDependencies.onnxruntime-web \
  && npm pkg set 'dependencies.@duckdb/node-api=*' 'dependencies.onnxruntime-web=*' \
  && npm prune --omit=dev --ignore-scripts && node scripts/image-trim.mjs \
  && chmod -R a+rX package.json LICENSE dist

FROM node:26-trixie-slim
# jemalloc returns freed memory that glibc's allocator would keep (docs/operate/tune.md#memory-allocator).
RUN apt-get update && apt-get install --yes --no-install-recommends libjemalloc2 && rm -rf /var/lib/apt/lists/*
# LD_PRELOAD has no path, because the library's directory depends on the architecture.
ENV NODE_ENV=production \
    UV_THREADPOOL_SIZE=16 \
    LD_PRELOAD=libjemalloc.so.2 \
    MALLOC_CONF=narenas:1,dirty_decay_ms:250,oversize_threshold:262144,thp:never \
    CAIRN_HOST=0.0.0.0 \
    CAIRN_DATA_DIR=/data
WORKDIR /app
COPY --from=build /app/package.json /app/LICENSE ./
COPY --from=build /app/node_modules ./node_modules
COPY --from=build /app/dist ./dist
# A new volume takes its owner from the folder at which it is mounted.
RUN ln -s /app/dist/src/cli/cairn.js /usr/local/bin/cairn && install -d -o node -g node /data /backup
USER node
# A read-only container of Docker Engine has no writable /tmp. A tmpfs would not do, because `cairn backup verify`
# writes all the data there.
VOLUME /data /tmp
# HTTP API, management (bound to loopback inside the container unless told otherwise), binary protocol, Raft
EXPOSE 8080 8081 9090 9091
STOPSIGNAL SIGTERM
# The check starts a process, which takes seconds on a machine that is busy. It does not look at the certificate:
# a restart renews none.
HEALTHCHECK --interval=5s --timeout=10s --start-period=30s --retries=3 \
  CMD ["node", "-e", "require(process.env.CAIRN_TLS_CERT ? 'node:https' : 'node:http').get({ host: process.env.CAIRN_MANAGEMENT_HOST || '127.0.0.1', port: process.env.CAIRN_MANAGEMENT_PORT || 8081, path: '/readyz', rejectUnauthorized: false }, (answer) => process.exit(answer.statusCode === 200 ? 0 : 1)).on('error', () => process.exit(1))"]
ENTRYPOINT ["node", "/app/dist/src/cli/cairn.js"]
CMD ["serve"]
