package ledgermq.interop.admin;

import java.util.Properties;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** The broker's configuration can be read and one value changed while it runs. */
public final class BrokerConfig implements Scenario {
    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public void run(Kit kit) throws Exception {
        String leader = kit.leader();
        var admin = kit.admin();
        Properties before = admin.getBrokerConfig(leader);
        for (String key : new String[] {"brokerName", "brokerClusterName", "brokerId", "listenPort", "namesrvAddr", "maxMessageSize", "flushDiskType", "autoCreateTopicEnable", "storePathRootDir"}) {
            Check.that(before.getProperty(key) != null, "a value for %s", key);
        }
        Check.equal("brokerName", kit.options.broker, before.getProperty("brokerName"));
        Check.equal("brokerClusterName", kit.options.cluster, before.getProperty("brokerClusterName"));
        String old = before.getProperty("defaultQueryMaxNum");
        Properties change = new Properties();
        change.setProperty("defaultQueryMaxNum", "33");
        admin.updateBrokerConfig(leader, change);
        Check.equal("defaultQueryMaxNum after the change", "33", admin.getBrokerConfig(leader).getProperty("defaultQueryMaxNum"));
        change.setProperty("defaultQueryMaxNum", old == null ? "32" : old);
        admin.updateBrokerConfig(leader, change);
    }
}
