package ledgermq.interop;

import java.util.Set;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.protocol.heartbeat.MessageModel;
import org.apache.rocketmq.common.subscription.SubscriptionGroupConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** The calls that differ between clients, for 4.9. src/client5 has the same class. */
public final class ClientVersion {
    /** Whether DefaultMQProducer.request waits for the reply; in 5.3.3 the response to the send ends the wait. */
    public static final boolean SYNC_REQUEST = true;

    private ClientVersion() { }

    public static void broadcast(DefaultMQPushConsumer consumer) {
        consumer.setMessageModel(MessageModel.BROADCASTING);
    }

    public static void createTopic(DefaultMQProducer producer, String template, String topic, int queues) throws Exception {
        producer.createTopic(template, topic, queues);
    }

    public static void setGroup(DefaultMQAdminExt admin, String address, String group, int retryMaxTimes, boolean consumeEnable) throws Exception {
        SubscriptionGroupConfig config = new SubscriptionGroupConfig();
        config.setGroupName(group);
        config.setRetryMaxTimes(retryMaxTimes);
        config.setConsumeEnable(consumeEnable);
        admin.createAndUpdateSubscriptionGroupConfig(address, config);
    }

    /** The two clients take topic and cluster in opposite order. */
    public static void deleteRoute(DefaultMQAdminExt admin, String topic, String cluster) throws Exception {
        admin.deleteTopicInNameServer(Set.copyOf(admin.getNameServerAddressList()), topic, cluster);
    }
}
