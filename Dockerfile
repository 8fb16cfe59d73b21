# One image for name server, broker, proxy and console: docker build -t ledgermq .
# Works in a clone, and in an unpacked release archive, which needs no registry for packages.
ARG NODE=node:26-trixie-slim
# An argument of its own, because Buildah 1.28 does not define BUILDPLATFORM here.
ARG BUILDER=${BUILDPLATFORM}

# Only this stage runs commands, so images for other platforms need no emulator.
FROM --platform=${BUILDER} ${NODE} AS build
COPY . /source
WORKDIR /files/rocketmq
# An archive may bundle a Node.js for another platform, which the programs would prefer.
RUN /source/scripts/release/archive.sh ledgermq && rm -rf ledgermq/node
# Volumes inherit these permissions: the container may run as any user.
RUN install -d -m 1777 . store logs namesrv rocketmq-console

# Node.js' own image has the libraries that its version needs; Debian's lacks libatomic.
FROM ${NODE}
# Paths and user of RocketMQ's image, for files and volumes that were made for it.
ENV HOME=/home/rocketmq \
    ROCKETMQ_HOME=/home/rocketmq/ledgermq \
    PATH=/home/rocketmq/ledgermq/bin:/usr/local/bin:/usr/bin:/bin
# Clients of a published port arrive from the container's gateway, which is another machine for it.
ENV LEDGERMQ_PROTECTED_MODE=off
COPY --from=build /files /home
USER 3000:3000
WORKDIR ${ROCKETMQ_HOME}/bin
EXPOSE 1883 5672 8080 8081 8082 8083 8883 9876 10909 10911 10912
# The base image's entry point would pass a misspelt command to Node.js.
ENTRYPOINT []
CMD ["mqbroker"]
