#!/bin/sh
# Subject   deletion of a consumer group at RocketMQ's broker (org.apache.rocketmq:rocketmq-broker)
# Versions  5.5.0; 4.9.7 deletes the group
# Input     a default broker without clients. An operator creates a group that may not consume, and
#           deletes it, once with its offsets and once without, the default of `mqadmin deleteSubGroup`.
# Expected  the group is gone in both cases
# Seen      without the offsets, the deletion succeeds and the group exists again, with default settings.
#           After deleting it, the broker checks whether it was a lite group, and that lookup creates
#           unknown groups (`autoCreateSubscriptionGroup`, on by default):
#               removeOffset=true: gone
#               removeOffset=false: exists, consumeEnable=true retryMaxTimes=16
# Matters   to whoever cleans up groups: their number never falls, and their settings are reset.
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
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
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
        for (boolean removeOffset : new boolean[] {true, false}) {
            var group = new SubscriptionGroupConfig();
            group.setGroupName("G");
            group.setConsumeEnable(false);
            group.setRetryMaxTimes(3);
            admin.createSubscriptionGroup(address, group, 30000);
            admin.deleteSubscriptionGroup(address, "G", removeOffset, 30000);
            var left = admin.getAllSubscriptionGroup(address, 30000).getSubscriptionGroupTable().get("G");
            System.out.println("SEEN removeOffset=" + removeOffset + ": " + (left == null ? "gone"
                : "exists, consumeEnable=" + left.isConsumeEnable() + " retryMaxTimes=" + left.getRetryMaxTimes()));
        }
    }
}
JAVA

mvn -q -B dependency:build-classpath -Dmdep.outputFile=path >/dev/null
java -Duser.home="$PWD" --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED \
  --add-opens=java.base/jdk.internal.ref=ALL-UNNAMED -cp "$(cat path)" Finding.java | sed -n 's/^SEEN //p' | tee seen

cat >expected <<'TEXT'
removeOffset=true: gone
removeOffset=false: exists, consumeEnable=true retryMaxTimes=16
TEXT
diff expected seen && echo "As described."
