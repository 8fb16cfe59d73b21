package ledgermq.interop.basic;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** Sending to a topic that does not exist creates it, with the default number of queues. */
public final class AutoCreatedTopic implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.fresh("auto");
        DefaultMQProducer producer = kit.producer();
        kit.sendAll(producer, topic, "a", Kit.keys("k", 0, 20));
        Check.eventually("a route of the made topic", 35, () -> kit.admin().examineTopicRouteInfo(topic).getQueueDatas().size() == 1);
        var data = kit.admin().examineTopicRouteInfo(topic).getQueueDatas().get(0);
        Check.equal("broker name", kit.options.broker, data.getBrokerName());
        Check.equal("read queues", 4, data.getReadQueueNums());
        Check.equal("write queues", 4, data.getWriteQueueNums());
        Check.equal("permission", 6, data.getPerm());
        kit.checkStored(topic, 20);
    }
}
