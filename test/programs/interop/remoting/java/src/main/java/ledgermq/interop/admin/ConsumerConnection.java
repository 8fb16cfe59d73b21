package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** A group's members are shown with client id, address, language, subscription and settings. */
public final class ConsumerConnection implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        String group = kit.fresh("g");
        var consumer = kit.consumer(group);
        consumer.subscribe(topic, "a || b");
        consumer.registerMessageListener(new Inbox().concurrent("c"));
        consumer.start();
        String remark = Check.rejected("a group that never ran (it has no retry topic)", 17, () -> kit.admin().examineConsumerConnectionInfo(kit.fresh("none")));
        kit.note("remark: %s", remark);
        Check.eventually("one member", 5, () -> kit.admin().examineConsumerConnectionInfo(group).getConnectionSet().size() == 1);
        var info = kit.admin().examineConsumerConnectionInfo(group);
        var member = info.getConnectionSet().iterator().next();
        Check.equal("client id", consumer.getDefaultMQPushConsumerImpl().getmQClientFactory().getClientId(), member.getClientId());
        Check.equal("language", "JAVA", String.valueOf(member.getLanguage()));
        Check.that(member.getClientAddr().matches(".*:[0-9]+"), "an address, got %s", member.getClientAddr());
        Check.that(member.getVersion() > 0, "a version");
        Check.equal("consume type", "CONSUME_PASSIVELY", String.valueOf(info.getConsumeType()));
        Check.equal("message model", "CLUSTERING", String.valueOf(info.getMessageModel()));
        Check.equal("consume from", "CONSUME_FROM_FIRST_OFFSET", String.valueOf(info.getConsumeFromWhere()));
        var subscription = info.getSubscriptionTable().get(topic);
        Check.that(subscription != null, "a subscription to the topic");
        Check.equal("expression", "a || b", subscription.getSubString());
        Check.equal("tags", java.util.Set.of("a", "b"), subscription.getTagsSet());
        Check.that(info.getSubscriptionTable().containsKey("%RETRY%" + group), "a subscription to the retry topic");
        consumer.shutdown();
        Check.rejected("a group whose member left", 206, () -> kit.admin().examineConsumerConnectionInfo(group));
    }
}
