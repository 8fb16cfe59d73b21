package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** A group's progress is exact: broker offset, consumer offset and their difference in every queue. */
public final class ConsumerProgress implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        String group = kit.fresh("g");
        var producer = kit.producer();
        kit.sendAll(producer, topic, "a", Kit.keys("k", 0, 40));
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        inbox.await(40, 30);
        Check.eventually("committed offsets of 40", 60, () -> kit.committed(group, topic) == 40);
        consumer.shutdown();
        kit.sendAll(producer, topic, "a", Kit.keys("l", 0, 12));
        kit.checkStored(topic, 52);
        var stats = kit.admin().examineConsumeStats(group, topic);
        Check.equal("queues", 4, stats.getOffsetTable().size());
        stats.getOffsetTable().forEach((queue, offset) -> {
            Check.equal("consumer offset of queue " + queue.getQueueId(), 10, offset.getConsumerOffset());
            Check.equal("broker offset of queue " + queue.getQueueId(), 13, offset.getBrokerOffset());
        });
        Check.equal("total difference", 12, stats.computeTotalDiff());
        Check.that(stats.getConsumeTps() >= 0, "a consume rate");
        Check.that(kit.admin().queryTopicConsumeByWho(topic).getGroupList().contains(group), "the group among those who consume the topic");
    }
}
