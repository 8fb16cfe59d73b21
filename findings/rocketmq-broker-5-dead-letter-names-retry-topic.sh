#!/bin/sh
# Subject   dead letters of POP consumers at RocketMQ's broker (org.apache.rocketmq:rocketmq-broker)
# Versions  5.5.0
# Input     a group G pops a message of topic T and sends it to its dead letter queue, with the request
#           that the proxy uses for gRPC consumers: once at the first delivery, once after a redelivery.
# Expected  the property RETRY_TOPIC names the original topic, as it does for consumers that pull
# Seen      after a redelivery, which is the usual case, it names the internal retry topic. The broker
#           takes it from the stored copy, and the copy for a redelivery does not record its origin:
#               delivery 1: RETRY_TOPIC=T
#               delivery 2: RETRY_TOPIC=%RETRY%G_T
# Matters   to tools that group dead letters by topic, or resend them to the topic in RETRY_TOPIC.
# Needs     JDK 17, Maven, ports 27909 to 27912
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
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyRemotingClient;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.RequestCode;
import org.apache.rocketmq.remoting.protocol.ResponseCode;
import org.apache.rocketmq.store.config.MessageStoreConfig;

public class Finding {
    static final NettyRemotingClient client = new NettyRemotingClient(new NettyClientConfig());

    public static void main(String[] args) {
        try {
            run();
        } catch (Exception e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static RemotingCommand call(int code, byte[] body, Map<String, Object> fields) throws Exception {
        var request = RemotingCommand.createRequestCommand(code, null);
        fields.forEach((name, value) -> request.addExtField(name, value.toString()));
        request.setBody(body);
        var response = client.invokeSync("127.0.0.1:27911", request, 30000);
        if (response.getCode() == ResponseCode.SYSTEM_ERROR) throw new IllegalStateException(response.getRemark());
        return response;
    }

    /** Repeats a read until it returns a message. */
    static MessageExt read(int code, Map<String, Object> fields) throws Exception {
        for (int attempt = 0; attempt < 300; attempt++, Thread.sleep(200)) {
            byte[] body = call(code, null, fields).getBody();
            if (body != null && body.length > 0) return MessageDecoder.decode(ByteBuffer.wrap(body));
        }
        throw new IllegalStateException("no message for " + fields);
    }

    static MessageExt pop(long invisibleMs) throws Exception {
        return read(RequestCode.POP_MESSAGE, Map.of("consumerGroup", "G", "topic", "T", "queueId", -1,
            "maxMsgNums", 1, "invisibleTime", invisibleMs, "pollTime", 0, "initMode", 0,
            "bornTime", System.currentTimeMillis() + 600_000));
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
        broker.getTopicConfigManager().updateTopicConfig(new TopicConfig("T", 1, 1));
        client.start();
        for (int deliveries = 1; deliveries <= 2; deliveries++) {
            call(RequestCode.SEND_MESSAGE, new byte[] {1}, Map.of("producerGroup", "P", "topic", "T",
                "defaultTopic", "TBW102", "defaultTopicQueueNums", 1, "queueId", 0, "sysFlag", 0,
                "bornTimestamp", System.currentTimeMillis(), "flag", 0));
            if (deliveries == 2) pop(5000);
            MessageExt message = pop(600_000);
            call(RequestCode.CONSUMER_SEND_MSG_BACK, null, Map.of("offset", message.getCommitLogOffset(),
                "group", "G", "originTopic", message.getTopic(), "delayLevel", -1, "maxReconsumeTimes", 0));
            var pull = new HashMap<String, Object>(Map.of("consumerGroup", "R", "topic", "%DLQ%G",
                "queueId", 0, "queueOffset", deliveries - 1, "maxMsgNums", 1, "sysFlag", 4, "commitOffset", 0));
            pull.putAll(Map.of("suspendTimeoutMillis", 0, "subscription", "*", "subVersion", 0, "expressionType", "TAG"));
            MessageExt dead = read(RequestCode.PULL_MESSAGE, pull);
            System.out.println("SEEN delivery " + dead.getReconsumeTimes() + ": RETRY_TOPIC="
                + dead.getProperty("RETRY_TOPIC"));
        }
    }
}
JAVA

mvn -q -B dependency:build-classpath -Dmdep.outputFile=path >/dev/null
java -Duser.home="$PWD" --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED \
  --add-opens=java.base/jdk.internal.ref=ALL-UNNAMED -cp "$(cat path)" Finding.java | sed -n 's/^SEEN //p' | tee seen

cat >expected <<'TEXT'
delivery 1: RETRY_TOPIC=T
delivery 2: RETRY_TOPIC=%RETRY%G_T
TEXT
diff expected seen && echo "As described."
