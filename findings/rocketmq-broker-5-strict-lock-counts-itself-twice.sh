#!/bin/sh
# Subject   lockInStrictMode of RocketMQ's broker (org.apache.rocketmq:rocketmq-broker) with a controller
# Versions  5.5.1
# Input     three brokers with lockInStrictMode, totalReplicas=3 and, as in RocketMQ's examples for a controller,
#           brokerId=-1. Client A locks a queue at the master, then client B of the same group asks a slave
#           for it. The second run adds enableSlaveActingMaster, the mode whose guide describes strict locks.
# Expected  a lock is granted only if a majority holds it, so B is refused in both runs
# Seen      without enableSlaveActingMaster, both clients get the lock. A broker then never updates its list
#           of members, which holds only its own address under the id -1. The controller has given it another
#           id, so it takes that entry for a peer, asks itself, and counts two votes of three:
#               enableSlaveActingMaster=false: A granted, held by 1 of 3 brokers, B granted
#                 the master has id 0 and lists the members [-1]
#               enableSlaveActingMaster=true: A granted, held by 3 of 3 brokers, B refused
#                 the master has id 0 and lists the members [0, 2, 3]
# Matters   to whoever sets lockInStrictMode so that orderly consumers keep their queues through a failover:
#           the slaves, one of which becomes the master, know nothing of the locks.
# Needs     JDK 17, Maven, ports 27940 to 27972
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
    <dependency>
      <groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-namesrv</artifactId><version>5.5.1</version>
    </dependency>
  </dependencies>
</project>
XML

cat >namesrv.conf <<'CONF'
rocketmqHome=.
listenPort=27940
enableControllerInNamesrv=true
controllerDLegerGroup=finding
controllerDLegerPeers=n0-127.0.0.1:27941
controllerDLegerSelfId=n0
CONF

cat >Finding.java <<'JAVA'
import java.nio.file.Path;
import java.util.*;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.namesrv.NamesrvStartup;
import org.apache.rocketmq.remoting.netty.*;
import org.apache.rocketmq.remoting.protocol.body.LockBatchRequestBody;
import org.apache.rocketmq.store.config.*;

public class Finding {
    static MQClientAPIImpl client;

    public static void main(String[] args) {
        try {
            run(Boolean.parseBoolean(args[0]));
        } catch (Exception e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static BrokerController startBroker(int port, boolean isSlaveActingMaster) throws Exception {
        var config = new BrokerConfig();
        config.setBrokerName("b");
        config.setBrokerId(-1);
        config.setBrokerIP1("127.0.0.1");
        config.setBrokerIP2("127.0.0.1");
        config.setNamesrvAddr("127.0.0.1:27940");
        config.setEnableControllerMode(true);
        config.setControllerAddr("127.0.0.1:27941");
        config.setLockInStrictMode(true);
        config.setEnableSlaveActingMaster(isSlaveActingMaster);
        var store = new MessageStoreConfig();
        store.setBrokerRole(BrokerRole.SLAVE);
        store.setTotalReplicas(3);
        store.setStorePathRootDir(Path.of(System.getProperty("user.home"), "store-" + port).toString());
        store.setMappedFileSizeCommitLog(64 << 20);
        store.setHaListenPort(port + 1);
        var server = new NettyServerConfig();
        server.setListenPort(port);
        server.setBindAddress("127.0.0.1");
        var broker = new BrokerController(config, server, new NettyClientConfig(), store);
        broker.initialize();
        broker.start();
        return broker;
    }

    static String lock(String clientId, BrokerController broker) throws Exception {
        var request = new LockBatchRequestBody();
        request.setConsumerGroup("G");
        request.setClientId(clientId);
        request.getMqSet().add(new MessageQueue("T", "b", 0));
        return client.lockBatchMQ(broker.getBrokerAddr(), request, 30_000).isEmpty() ? "refused" : "granted";
    }

    static void run(boolean isSlaveActingMaster) throws Exception {
        NamesrvStartup.main(new String[] {"-c", "namesrv.conf"});
        var brokers = new ArrayList<BrokerController>();
        for (int port : new int[] {27951, 27961, 27971}) brokers.add(startBroker(port, isSlaveActingMaster));
        client = new MQClientAPIImpl(new NettyClientConfig(), null, null, new ClientConfig());
        client.updateNameServerAddressList("127.0.0.1:27940");
        client.start();

        for (int attempt = 0; ; attempt++, Thread.sleep(1_000)) {
            var group = client.getBrokerClusterInfo(30_000).getBrokerAddrTable().get("b");
            if (group != null && group.getBrokerAddrs().size() == 3 && group.getBrokerAddrs().containsKey(0L)) break;
            if (attempt == 120) throw new IllegalStateException("incomplete group: " + group);
        }
        // A broker that refreshes its list of members does so every second.
        Thread.sleep(10_000);
        brokers.sort(Comparator.comparing(broker -> broker.getBrokerConfig().getBrokerId()));

        String first = lock("A", brokers.get(0));
        long holders = brokers.stream().filter(broker -> !broker.getRebalanceLockManager().isLockAllExpired("G")).count();
        String second = lock("B", brokers.get(1));
        System.out.println("SEEN enableSlaveActingMaster=" + isSlaveActingMaster + ": A " + first
            + ", held by " + holders + " of 3 brokers, B " + second);
        System.out.println("SEEN   the master has id " + brokers.get(0).getBrokerConfig().getBrokerId()
            + " and lists the members " + new TreeSet<>(brokers.get(0).getBrokerMemberGroup().getBrokerAddrs().keySet()));
    }
}
JAVA

mvn -q -B dependency:build-classpath -Dmdep.outputFile=path >/dev/null
for acting in false true; do
  java -Duser.home="$PWD/$acting" --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED \
    --add-opens=java.base/jdk.internal.ref=ALL-UNNAMED --add-opens=java.base/java.lang=ALL-UNNAMED \
    -cp "$(cat path)" Finding.java "$acting"
done | sed -n 's/^SEEN //p' | tee seen

cat >expected <<'TEXT'
enableSlaveActingMaster=false: A granted, held by 1 of 3 brokers, B granted
  the master has id 0 and lists the members [-1]
enableSlaveActingMaster=true: A granted, held by 3 of 3 brokers, B refused
  the master has id 0 and lists the members [0, 2, 3]
TEXT
diff expected seen && echo "As described."
