package ledgermq.interop.consume;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** A message that arrives at an idle consumer is delivered within 1 s, tagged or not. */
public final class LongPolling implements Scenario {
    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        DefaultMQProducer producer = kit.producer();
        Inbox plain = new Inbox();
        Inbox tagged = new Inbox();
        for (boolean all : new boolean[] {true, false}) {
            var consumer = kit.consumer(kit.fresh("g"));
            consumer.subscribe(topic, all ? "*" : "wanted");
            consumer.registerMessageListener((all ? plain : tagged).concurrent("c"));
            consumer.start();
        }
        kit.sendAll(producer, topic, "wanted", Kit.keys("warm", 0, 8));
        plain.await(8, 30);
        tagged.await(8, 30);
        long worst = 0;
        for (int i = 0; i < 6; i++) {
            Thread.sleep(i == 3 ? 8000 : 1500);
            int before = plain.size();
            long start = System.currentTimeMillis();
            kit.send(producer, topic, "other", "o" + i);
            kit.send(producer, topic, "wanted", "k" + i);
            plain.await(before + 2, 10);
            tagged.await(9 + i, 10);
            for (Inbox inbox : new Inbox[] {plain, tagged}) {
                worst = Math.max(worst, inbox.items().get(inbox.size() - 1).atMillis - start);
            }
        }
        kit.note("slowest delivery to an idle consumer: %d ms", worst);
        Check.between("milliseconds of the slowest delivery", 0, 1000, worst);
    }
}
