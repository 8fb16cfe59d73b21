package ledgermq.interop.consume;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.MessageSelector;

/** A subscription that cannot be parsed is rejected when the consumer starts, with SUBSCRIPTION_PARSE_FAILED. */
public final class SqlErrorRejected implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        kit.send(kit.producer(), topic, "a", "k");
        for (String bad : new String[] {"n >", "n = = 3", "colour = red'", "n BETWEEN 8 AND 5", "1 + 1"}) {
            var consumer = kit.consumer(kit.fresh("g"));
            consumer.subscribe(topic, MessageSelector.bySql(bad));
            consumer.registerMessageListener(new Inbox().concurrent("c"));
            String remark = Check.rejected("subscription " + bad, 23, consumer::start);
            kit.note("%s: %s", bad, remark);
        }
    }
}
