#!/bin/sh
# Runs a tool by the name of its class in RocketMQ: tools.sh CLASS [ARGUMENT ...]
#   org.apache.rocketmq.example.quickstart.Producer    sends 1000 messages to TopicTest
#   org.apache.rocketmq.example.quickstart.Consumer    prints them, until Ctrl-C
#   org.apache.rocketmq.tools.command.MQAdminStartup   is mqadmin
# NAMESRV_ADDR in the environment names the name servers, such as 127.0.0.1:9876.
here="$(dirname "$(readlink -f "$0")")"
# shellcheck source=bin/help.sh
. "$here/help.sh"
# A program has its own help.
case "$*" in *Startup*) ;; *) help_or_version "$@" ;; esac
exec sh "$here/runserver.sh" tools "$@"
