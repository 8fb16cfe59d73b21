package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** wipeWritePerm takes the broker out of producers' routes, addWritePerm puts it back. */
public final class WritePermission implements Scenario {
    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        for (String server : kit.options.namesrv.split(";")) {
            try {
                int wiped = kit.admin().wipeWritePermOfBroker(server, kit.options.broker);
                Check.that(wiped > 0, "a number of topics, got %d", wiped);
                Check.equal("permission in the route", 4, kit.admin().examineTopicRouteInfo(topic).getQueueDatas().get(0).getPerm());
            } finally {
                kit.admin().addWritePermOfBroker(server, kit.options.broker);
            }
            Check.equal("permission in the route afterwards", 6, kit.admin().examineTopicRouteInfo(topic).getQueueDatas().get(0).getPerm());
        }
    }
}
