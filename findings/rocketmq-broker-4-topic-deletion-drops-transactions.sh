#!/bin/sh
# Subject   deletion of a topic at RocketMQ's broker (org.apache.rocketmq:rocketmq-broker)
# Versions  4.9.7
# Input     a broker that has not checked transactions yet, as in its first minute. A producer sends
#           a half message for topic A, and an operator deletes topic B.
# Expected  the transaction stays open, and is checked with its producer
# Seen      the queue of half messages is deleted too, so the transaction is never checked. A deletion
#           removes the queues of all topics without a configuration (`cleanUnusedTopic`), and
#           RMQ_SYS_TRANS_HALF_TOPIC gets one only at the first check:
#               before: 1 half messages
#               after: 0 half messages
# Matters   to new brokers, and to DLedger followers that are elected before they have copied that topic.
# Needs     JDK 17, Maven, ports 27919 to 27922
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

cat >pom.xml <<'XML'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId><artifactId>finding</artifactId><version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-broker</artifactId><version>4.9.7</version>
    </dependency>
  </dependencies>
</project>
XML

cat >Finding.java <<'JAVA'
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.impl.CommunicationMode;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.common.protocol.header.SendMessageRequestHeader;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
import org.apache.rocketmq.store.config.MessageStoreConfig;

public class Finding {
    static final MessageQueue HALVES = new MessageQueue("RMQ_SYS_TRANS_HALF_TOPIC", "b", 0);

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
        server.setListenPort(27921);
        var store = new MessageStoreConfig();
        store.setHaListenPort(27922);
        store.setMappedFileSizeCommitLog(8 << 20);
        var broker = new BrokerController(new BrokerConfig(), server, new NettyClientConfig(), store);
        broker.initialize();
        broker.start();

        var client = new MQClientAPIImpl(new NettyClientConfig(), null, null, new ClientConfig());
        client.start();
        String address = "127.0.0.1:27921";
        for (String topic : new String[] {"A", "B"})
            client.createTopic(address, "TBW102", new TopicConfig(topic), 30000);
        var half = new SendMessageRequestHeader();
        half.setProducerGroup("P");
        half.setTopic("A");
        half.setDefaultTopic("TBW102");
        half.setDefaultTopicQueueNums(4);
        half.setQueueId(0);
        half.setSysFlag(4);
        half.setBornTimestamp(System.currentTimeMillis());
        half.setFlag(0);
        half.setProperties("TRAN_MSG\1true\2PGROUP\1P\2");
        client.sendMessage(address, "b", new Message("A", new byte[1]), half, 30000, CommunicationMode.SYNC, null, null);
        while (client.getMaxOffset(address, HALVES, 30000) == 0) Thread.sleep(10);
        System.out.println("SEEN before: " + client.getMaxOffset(address, HALVES, 30000) + " half messages");
        client.deleteTopicInBroker(address, "B", 30000);
        System.out.println("SEEN after: " + client.getMaxOffset(address, HALVES, 30000) + " half messages");
    }
}
JAVA

mvn -q -B dependency:build-classpath -Dmdep.outputFile=path >/dev/null
java -Duser.home="$PWD" --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED \
  --add-opens=java.base/jdk.internal.ref=ALL-UNNAMED -cp "$(cat path)" Finding.java | sed -n 's/^SEEN //p' | tee seen

cat >expected <<'TEXT'
before: 1 half messages
after: 0 half messages
TEXT
diff expected seen && echo "As described."
