package ledgermq.interop.consume;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageQueue;

/** Consumers share the queues: none owned twice, none left over, and nothing is lost when members join and leave. */
public final class Rebalance implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(8);
        String group = kit.fresh("g");
        DefaultMQProducer producer = kit.producer();
        Inbox inbox = new Inbox();
        List<DefaultMQPushConsumer> members = new ArrayList<>();
        AtomicBoolean sending = new AtomicBoolean(true);
        List<String> sent = new ArrayList<>();
        Thread sender = new Thread(() -> {
            for (int i = 0; sending.get(); i++) {
                try {
                    kit.send(producer, topic, "a", "k" + i);
                    sent.add("k" + i);
                    Thread.sleep(10);
                } catch (Exception e) {
                    return;
                }
            }
        });
        sender.start();
        kit.onClose(() -> sending.set(false));
        for (int wanted : new int[] {1, 2, 4, 3, 1}) {
            while (members.size() < wanted) {
                var consumer = kit.consumer(group);
                consumer.subscribe(topic, "*");
                consumer.registerMessageListener(inbox.concurrent("c" + members.size()));
                consumer.start();
                members.add(consumer);
            }
            while (members.size() > wanted) {
                members.remove(members.size() - 1).shutdown();
            }
            Check.eventually("8 queues shared by " + wanted + " consumers, none twice", 60, () -> {
                List<MessageQueue> owned = new ArrayList<>();
                for (DefaultMQPushConsumer member : members) {
                    Set<MessageQueue> mine = new HashSet<>(member.getDefaultMQPushConsumerImpl().getRebalanceImpl().getProcessQueueTable().keySet());
                    mine.removeIf(queue -> !queue.getTopic().equals(topic));
                    if (mine.size() < 8 / wanted) {
                        return false;
                    }
                    owned.addAll(mine);
                }
                return owned.size() == 8 && new HashSet<>(owned).size() == 8;
            });
        }
        sending.set(false);
        sender.join(5000);
        Check.eventually("all " + sent.size() + " messages consumed at least once", 60, () -> new HashSet<>(inbox.keys()).containsAll(sent));
        kit.note("%d sent, %d delivered again while queues changed hands", sent.size(), inbox.size() - sent.size());
    }
}
