#!/bin/sh
# Subject   a group's first offset commits at RocketMQ's broker (org.apache.rocketmq:rocketmq-broker)
# Versions  5.5.0
# Input     a default broker. A client commits the first offsets of a group for the 16 queues of a topic
#           at once, awaits the 16 responses, and repeats that for other groups and topics.
# Expected  the broker has each offset that it has confirmed
# Seen      now and then, a confirmed offset is missing. Two threads each create the table for the
#           group and topic, and one replaces that of the other:
#               all commits were confirmed
#               a confirmed offset is missing
# Matters   to tools that move or copy a group's progress, and commit it only once. A consumer
#           without an offset starts where `consumeFromWhere` says, by default at the end.
# Needs     JDK 17, Maven, two cores, ports 27909 to 27912
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

cat >pom.xml <<'XML'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId><artifactId>finding</artifactId><version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-broker</artifactId><version>5.5.0</version>
    </dependency>
  </dependencies>
</project>
XML

cat >Finding.java <<'JAVA'
import java.util.ArrayList;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.RequestCode;
import org.apache.rocketmq.remoting.protocol.header.UpdateConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;
import org.apache.rocketmq.store.config.MessageStoreConfig;

public class Finding {
    public static void main(String[] args) {
        try {
            run();
        } catch (Exception e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static void run() throws Exception {
        var server = new NettyServerConfig();
        server.setListenPort(27911);
        server.setBindAddress("127.0.0.1");
        var store = new MessageStoreConfig();
        store.setHaListenPort(27912);
        var broker = new BrokerController(new BrokerConfig(), server, new NettyClientConfig(), store);
        broker.initialize();
        broker.start();

        var admin = new MQClientAPIImpl(new NettyClientConfig(), null, null, new ClientConfig());
        admin.start();
        String address = "127.0.0.1:27911";
        for (int topic = 0; topic < 200; topic++)
            broker.getTopicConfigManager().getTopicConfigTable().put("T" + topic, new TopicConfig("T" + topic, 16, 16));
        boolean isMissing = false;
        for (int group = 0; group < 200 && !isMissing; group++) {
            var settings = new SubscriptionGroupConfig();
            settings.setGroupName("G" + group);
            admin.createSubscriptionGroup(address, settings, 30000);
            for (int topic = 0; topic < 200 && !isMissing; topic++) {
                var responses = new ArrayList<CompletableFuture<RemotingCommand>>();
                for (int queue = 0; queue < 16; queue++) {
                    var header = new UpdateConsumerOffsetRequestHeader();
                    header.setConsumerGroup("G" + group);
                    header.setTopic("T" + topic);
                    header.setQueueId(queue);
                    header.setCommitOffset(0L);
                    var request = RemotingCommand.createRequestCommand(RequestCode.UPDATE_CONSUMER_OFFSET, header);
                    responses.add(admin.getRemotingClient().invoke(address, request, 30000));
                }
                for (var response : responses)
                    if (response.get().getCode() != 0) throw new IllegalStateException(response.get().getRemark());
                for (int queue = 0; queue < 16; queue++)
                    if (broker.getConsumerOffsetManager().queryOffset("G" + group, "T" + topic, queue) < 0) {
                        System.err.println("G" + group + " has no offset in T" + topic + ", queue " + queue);
                        isMissing = true;
                    }
            }
        }
        System.out.println("SEEN all commits were confirmed");
        System.out.println("SEEN " + (isMissing ? "a confirmed offset is missing" : "no offset is missing"));
    }
}
JAVA

mvn -q -B dependency:build-classpath -Dmdep.outputFile=path >/dev/null
java -Duser.home="$PWD" --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED \
  --add-opens=java.base/jdk.internal.ref=ALL-UNNAMED -cp "$(cat path)" Finding.java | sed -n 's/^SEEN //p' | tee seen

cat >expected <<'TEXT'
all commits were confirmed
a confirmed offset is missing
TEXT
diff expected seen && echo "As described."
