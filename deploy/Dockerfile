# In the top folder of a clone: docker build -f deploy/Dockerfile -t quorate .
ARG NODE=docker.io/library/node:26-slim

FROM ${NODE} AS build
WORKDIR /build
COPY package.json package-lock.json ./
# For a registry of your own, add `--secret id=npmrc,src=$HOME/.npmrc`. Compiled parts come with the packages, so no install script is needed.
RUN --mount=type=secret,id=npmrc,target=/root/.npmrc npm ci --ignore-scripts
COPY . .
# The image has the files of the package, and the dependencies in the versions of the lock file.
RUN npm run build \
 && npm pack --ignore-scripts --silent \
 && tar -xzf quorate-*.tgz \
 && npm prune --omit=dev --ignore-scripts \
 && mv node_modules package/

FROM ${NODE}
COPY --from=build /build/package /usr/local/lib/quorate
# The folder that the manual's commands are for. A volume begins as a copy of it, so the node's user must own it.
RUN ln -s ../lib/quorate/dist/src/main.js /usr/local/bin/quorate \
 && install -d -o 1000 -g 1000 /opt/quorate /opt/quorate/data
WORKDIR /opt/quorate
VOLUME /opt/quorate/data
# By number, so that Kubernetes sees that it is not root.
USER 1000:1000
ENV NODE_OPTIONS=--max-semi-space-size=64 UV_THREADPOOL_SIZE=16
EXPOSE 8081 9081
# No shell in between: signals reach the node.
ENTRYPOINT ["quorate"]
CMD ["start"]
