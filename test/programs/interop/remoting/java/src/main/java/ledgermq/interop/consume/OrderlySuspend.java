package ledgermq.interop.consume;

import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;

/** An orderly consumer that suspends receives the same message again, before any later one. */
public final class OrderlySuspend implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        kit.sendAll(kit.producer(), topic, "a", Kit.keys("k", 0, 6));
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            inbox.addAll(messages, "c");
            boolean second = inbox.keys().stream().filter("k3"::equals).count() == 2;
            context.setSuspendCurrentQueueTimeMillis(1000);
            return messages.get(0).getKeys().equals("k3") && !second ? ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT : ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
        inbox.await(7, 30);
        Check.equal("deliveries in order", List.of("k0", "k1", "k2", "k3", "k3", "k4", "k5"), inbox.keys());
        long pause = inbox.items().get(4).atMillis - inbox.items().get(3).atMillis;
        Check.between("milliseconds of the pause", 900, 3000, pause);
    }
}
