package ledgermq.interop.consume;

import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Several orderly consumers: every queue keeps its order, also while a member joins. */
public final class Orderly implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        String group = kit.fresh("g");
        DefaultMQProducer producer = kit.producer();
        Inbox inbox = new Inbox();
        int total = 800;
        for (int member = 0; member < 2; member++) {
            var consumer = kit.consumer(group);
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener(inbox.orderly("c" + member));
            consumer.start();
        }
        for (int i = 0; i < total; i++) {
            Kit.sent(producer.send(new Message(topic, "a", "k" + i, Kit.bytes("" + i)), (queues, message, n) -> queues.get((Integer) n % queues.size()), i));
            if (i == total / 2) {
                inbox.await(total / 4, 70);
                var late = kit.consumer(group);
                late.subscribe(topic, "*");
                late.registerMessageListener(inbox.orderly("late"));
                late.start();
            }
        }
        Check.eventually("all " + total + " messages consumed", 70, () -> new HashSet<>(inbox.keys()).size() == total);
        Map<Integer, Long> seen = new HashMap<>();
        Set<String> receivers = new TreeSet<>();
        int again = 0;
        for (Inbox.Item item : inbox.items()) {
            receivers.add(item.receiver);
            long last = seen.getOrDefault(item.message.getQueueId(), -1L);
            long offset = item.message.getQueueOffset();
            Check.that(offset <= last + 1, "queue %d in order after offset %d, got %d", item.message.getQueueId(), last, offset);
            if (offset <= last) {
                again++;
            }
            seen.put(item.message.getQueueId(), Math.max(last, offset));
        }
        Check.that(receivers.size() >= 2, "at least two consumers to take part, got %s", receivers);
        kit.note("receivers %s, delivered again %d", receivers, again);
    }
}
