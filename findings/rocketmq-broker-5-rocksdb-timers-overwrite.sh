#!/bin/sh
# Subject   timer messages of RocketMQ's broker with timerRocksDBEnable (org.apache.rocketmq:rocketmq-broker)
# Versions  5.5.1
# Input     timer messages with one message id and one due time: three with different bodies for one topic,
#           and one each for three topics. Java's producer keeps the id of a Message object that is sent again.
# Expected  all are delivered, as by the default timer wheel
# Seen      the store accepts all, but RocksDB keeps only the last of an id, even across topics. Messages delivered:
#               wheel: one topic 3, three topics 1 1 1
#               rocksdb: one topic 1, three topics 0 0 1
# Matters   to whoever reuses a Message object, or schedules one for several topics, and switches to RocksDB.
# Needs     JDK 17, Maven
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

cat >pom.xml <<'XML'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId><artifactId>finding</artifactId><version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-broker</artifactId><version>5.5.1</version>
    </dependency>
  </dependencies>
</project>
XML

cat >Finding.java <<'JAVA'
import java.net.InetSocketAddress;
import java.nio.file.Path;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.netty.*;
import org.apache.rocketmq.store.MessageStore;
import org.apache.rocketmq.store.config.MessageStoreConfig;

public class Finding {
    static MessageStore store;

    static void put(String topic, String id, String body, long dueMs) {
        var message = new MessageExtBrokerInner();
        message.setTopic(topic);
        message.setBody(body.getBytes());
        message.setBornHost(new InetSocketAddress("127.0.0.1", 1));
        message.setStoreHost(message.getBornHost());
        message.setDeliverTimeMs(dueMs);
        MessageAccessor.putProperty(message, "UNIQ_KEY", id);
        message.setPropertiesString(MessageDecoder.messageProperties2String(message.getProperties()));
        if (!store.putMessage(message).isOk()) Runtime.getRuntime().halt(1);
    }

    public static void main(String[] args) throws Exception {
        var config = new MessageStoreConfig();
        config.setStorePathRootDir(Path.of(args[0]).toAbsolutePath().toString());
        config.setMappedFileSizeCommitLog(64 << 20);
        config.setHaListenPort(0);
        config.setTimerRocksDBEnable(args[0].equals("rocksdb"));
        config.setTimerStopEnqueue(args[0].equals("rocksdb"));
        var server = new NettyServerConfig();
        server.setListenPort(0);
        var broker = new BrokerController(new BrokerConfig(), server, new NettyClientConfig(), config);
        broker.initialize();
        broker.start();
        store = broker.getMessageStore();

        long dueMs = System.currentTimeMillis() + 10_000;
        for (int i = 0; i < 3; i++) put("Same", "ID", "m" + i, dueMs);
        for (int i = 0; i < 3; i++) put("Topic" + i, "SHARED", "m", dueMs);
        Thread.sleep(20_000);
        var topics = new StringBuilder();
        for (int i = 0; i < 3; i++) topics.append(' ').append(store.getMaxOffsetInQueue("Topic" + i, 0));
        System.out.println("SEEN " + args[0] + ": one topic " + store.getMaxOffsetInQueue("Same", 0) + ", three topics" + topics);
        Runtime.getRuntime().halt(0);
    }
}
JAVA

mvn -q -B dependency:build-classpath -Dmdep.outputFile=path >/dev/null
for timers in wheel rocksdb; do
  java -Duser.home="$PWD" -cp "$(cat path)" Finding.java "$timers" 2>/dev/null
done | sed -n 's/^SEEN //p' | tee seen

cat >expected <<'TEXT'
wheel: one topic 3, three topics 1 1 1
rocksdb: one topic 1, three topics 0 0 1
TEXT
diff expected seen && echo "As described."
