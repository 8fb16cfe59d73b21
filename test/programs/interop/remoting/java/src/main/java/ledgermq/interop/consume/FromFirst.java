package ledgermq.interop.consume;

import java.util.List;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** CONSUME_FROM_FIRST_OFFSET: a new group sees what was there before it. */
public final class FromFirst implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        List<String> keys = Kit.keys("k", 0, 40);
        kit.sendAll(kit.producer(), topic, "a", keys);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        inbox.awaitExactlyOnce(keys, 25);
    }
}
