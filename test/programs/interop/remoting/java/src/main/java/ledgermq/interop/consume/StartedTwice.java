package ledgermq.interop.consume;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.exception.MQClientException;

/** A second consumer of the same group in one client is rejected; starting twice is an error. */
public final class StartedTwice implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        String group = kit.fresh("g");
        var first = kit.consumer(group);
        first.subscribe(topic, "*");
        first.registerMessageListener(new Inbox().concurrent("c"));
        first.start();
        var second = kit.consumer(group);
        second.setInstanceName(first.getInstanceName());
        second.subscribe(topic, "*");
        second.registerMessageListener(new Inbox().concurrent("c"));
        for (var consumer : new org.apache.rocketmq.client.consumer.DefaultMQPushConsumer[] {first, second}) {
            boolean rejected = false;
            try {
                consumer.start();
            } catch (MQClientException e) {
                rejected = true;
            }
            Check.that(rejected, "the start to be rejected");
        }
    }
}
