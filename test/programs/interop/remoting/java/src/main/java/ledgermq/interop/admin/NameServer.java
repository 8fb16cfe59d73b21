package ledgermq.interop.admin;

import java.util.List;
import java.util.Map;
import java.util.Properties;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** Name servers show their configuration and accept changes. */
public final class NameServer implements Scenario {
    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public void run(Kit kit) throws Exception {
        List<String> servers = List.of(kit.options.namesrv.split(";"));
        for (Map.Entry<String, Properties> entry : kit.admin().getNameServerConfig(servers).entrySet()) {
            for (String key : new String[] {"listenPort", "kvConfigPath", "orderMessageEnable", "rocketmqHome"}) {
                Check.that(entry.getValue().getProperty(key) != null, "a value for %s from %s", key, entry.getKey());
            }
            Check.equal("listenPort", entry.getKey().substring(entry.getKey().lastIndexOf(':') + 1), entry.getValue().getProperty("listenPort"));
        }
        Properties change = new Properties();
        change.setProperty("orderMessageEnable", "false");
        kit.admin().updateNameServerConfig(change, servers);
        Check.equal("orderMessageEnable", "false", kit.admin().getNameServerConfig(servers).values().iterator().next().getProperty("orderMessageEnable"));
    }
}
