package ledgermq.interop.basic;

import ledgermq.interop.Check;
import ledgermq.interop.ClientVersion;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** Topics created through the producer have the requested queues. */
public final class ProducerCreatesTopic implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.fresh("made");
        DefaultMQProducer producer = kit.producer();
        ClientVersion.createTopic(producer, "TBW102", topic, 5);
        Check.eventually("a route with 5 queues", 10, () -> producer.fetchPublishMessageQueues(topic).size() == 5);
        kit.sendAll(producer, topic, "a", Kit.keys("k", 0, 10));
        kit.checkStored(topic, 10);
    }
}
