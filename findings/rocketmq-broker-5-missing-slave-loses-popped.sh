#!/bin/sh
# Subject   redelivery of popped messages by RocketMQ's broker (org.apache.rocketmq:rocketmq-broker)
# Versions  5.5.1
# Input     a SYNC_MASTER with enableSlaveActingMaster and the default POP implementation. Two messages are
#           popped and never acknowledged. For 30 s, the master lacks a replica and rejects sends; the script
#           raises inSyncReplicas to 2 for that time, so that it needs no slave. The invisible time of one
#           message ends during the outage, that of the other after it. A timer is due during the outage.
# Expected  all three messages arrive, at the latest when the master accepts writes again
# Seen      the message whose invisible time ends during the outage has not come back 90 s after it. The master
#           rejects the copy for the retry topic, and then the checkpoint that should repeat the attempt.
#           PopReviveService.rePutCK ignores that result, and the old checkpoint counts as done. Timers are
#           not the cause: the wheel's writes wait for no replica.
#               send during the outage: IN_SYNC_REPLICAS_NOT_ENOUGH
#               send after the outage: PUT_OK
#               timer due during the outage: delivered
#               visible after the outage: redelivered
#               visible during the outage: not redelivered
#               revive errors in pop.log: 1
# Matters   to POP and gRPC consumers of a master that requires a slave: while the slave restarts, messages
#           that were not processed lose their retry.
# Needs     JDK 17, Maven, ports 27929 to 27932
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
import java.nio.ByteBuffer;
import java.util.*;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.common.*;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.netty.*;
import org.apache.rocketmq.remoting.protocol.*;
import org.apache.rocketmq.store.PutMessageStatus;
import org.apache.rocketmq.store.config.*;

public class Finding {
    static final NettyRemotingClient client = new NettyRemotingClient(new NettyClientConfig());
    static BrokerController broker;

    public static void main(String[] args) {
        try {
            run();
        } catch (Exception e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static PutMessageStatus send(String topic, String body, long delayMs) {
        var message = new MessageExtBrokerInner();
        message.setTopic(topic);
        message.setBody(body.getBytes());
        message.setBornHost(new InetSocketAddress("127.0.0.1", 1));
        message.setStoreHost(message.getBornHost());
        message.setWaitStoreMsgOK(true);
        if (delayMs > 0) message.setDeliverTimeMs(System.currentTimeMillis() + delayMs);
        message.setPropertiesString(MessageDecoder.messageProperties2String(message.getProperties()));
        return broker.getMessageStore().putMessage(message).getPutMessageStatus();
    }

    /** Returns the body of the next visible message, or null if there is none. */
    static String pop(long invisibleMs) throws Exception {
        var request = RemotingCommand.createRequestCommand(RequestCode.POP_MESSAGE, null);
        Map.of("consumerGroup", "G", "topic", "T", "queueId", -1, "maxMsgNums", 1, "invisibleTime", invisibleMs,
            "pollTime", 0, "initMode", 0, "bornTime", System.currentTimeMillis() + 600_000)
            .forEach((name, value) -> request.addExtField(name, value.toString()));
        byte[] body = client.invokeSync("127.0.0.1:27931", request, 30_000).getBody();
        if (body == null || body.length == 0) return null;
        return new String(MessageDecoder.decode(ByteBuffer.wrap(body)).getBody());
    }

    static void sendAndPop(String body, long invisibleMs) throws Exception {
        send("T", body, 0);
        for (int attempt = 0; attempt < 100; attempt++, Thread.sleep(200)) {
            if (body.equals(pop(invisibleMs))) return;
        }
        throw new IllegalStateException("no first delivery of " + body);
    }

    static void run() throws Exception {
        var config = new BrokerConfig();
        config.setEnableSlaveActingMaster(true);
        config.setSkipPreOnline(true);
        var store = new MessageStoreConfig();
        store.setBrokerRole(BrokerRole.SYNC_MASTER);
        store.setTotalReplicas(2);
        store.setMappedFileSizeCommitLog(64 << 20);
        store.setHaListenPort(27932);
        var server = new NettyServerConfig();
        server.setListenPort(27931);
        server.setBindAddress("127.0.0.1");
        broker = new BrokerController(config, server, new NettyClientConfig(), store);
        broker.initialize();
        broker.start();
        broker.getTopicConfigManager().updateTopicConfig(new TopicConfig("T", 1, 1));
        client.start();

        sendAndPop("after", 50_000);
        sendAndPop("during", 10_000);
        send("Timed", "timer", 10_000);
        store.setInSyncReplicas(2);
        System.out.println("SEEN send during the outage: " + send("Probe", "probe", 0));
        Thread.sleep(30_000);
        store.setInSyncReplicas(1);
        System.out.println("SEEN send after the outage: " + send("Probe", "probe", 0));

        var redelivered = new HashSet<String>();
        for (int second = 0; second < 90; second++, Thread.sleep(1_000)) redelivered.add(pop(600_000));
        long timers = broker.getMessageStore().getMaxOffsetInQueue("Timed", 0);
        System.out.println("SEEN timer due during the outage: " + (timers == 1 ? "delivered" : "not delivered"));
        for (String body : List.of("after", "during")) {
            System.out.println("SEEN visible " + body + " the outage: "
                + (redelivered.contains(body) ? "redelivered" : "not redelivered"));
        }
    }
}
JAVA

mvn -q -B dependency:build-classpath -Dmdep.outputFile=path >/dev/null
java -Duser.home="$PWD" --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED \
  --add-opens=java.base/jdk.internal.ref=ALL-UNNAMED -cp "$(cat path)" Finding.java | sed -n 's/^SEEN //p' | tee seen
echo "revive errors in pop.log: $(grep -c 'revive error' logs/rocketmqlogs/pop.log)" | tee -a seen

cat >expected <<'TEXT'
send during the outage: IN_SYNC_REPLICAS_NOT_ENOUGH
send after the outage: PUT_OK
timer due during the outage: delivered
visible after the outage: redelivered
visible during the outage: not redelivered
revive errors in pop.log: 1
TEXT
diff expected seen && echo "As described."
