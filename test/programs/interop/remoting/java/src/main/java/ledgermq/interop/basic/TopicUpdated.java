package ledgermq.interop.basic;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** Changing a topic's queue counts reaches the route at once, and old messages stay. */
public final class TopicUpdated implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(3);
        DefaultMQProducer producer = kit.producer();
        kit.sendAll(producer, topic, "a", Kit.keys("k", 0, 9));
        kit.setTopic(topic, 8, 5, 6);
        Check.eventually("8 read and 5 write queues in the route", 5, () -> {
            var data = kit.admin().examineTopicRouteInfo(topic).getQueueDatas().get(0);
            return data.getReadQueueNums() == 8 && data.getWriteQueueNums() == 5;
        });
        DefaultMQProducer second = kit.producer();
        Check.equal("queues to publish to", 5, second.fetchPublishMessageQueues(topic).size());
        Check.equal("queues to subscribe to", 8, kit.pull(kit.fresh("g")).fetchSubscribeMessageQueues(topic).size());
        kit.sendAll(second, topic, "a", Kit.keys("l", 0, 10));
        kit.checkStored(topic, 19);
    }
}
