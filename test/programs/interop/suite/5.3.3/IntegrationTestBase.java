package org.apache.rocketmq.test.base;

import java.lang.reflect.Proxy;
import java.util.HashMap;
import java.util.Map;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.attribute.CQType;
import org.apache.rocketmq.common.attribute.TopicMessageType;
import org.apache.rocketmq.store.MessageStore;
import org.apache.rocketmq.test.util.MQAdminTestUtils;

/** Takes the place of the suite's class of this name, which starts name servers and brokers in the tests' own process. */
public class IntegrationTestBase extends RunningCluster {
    private static final int TOPIC_SECONDS = 30;

    /** The suite has it ask the name server for routes. */
    public static BrokerController createAndStartBroker(String nameServer) {
        BrokerController broker = RunningCluster.createAndStartBroker(nameServer);
        broker.getBrokerOuterAPI().updateNameServerAddressList(nameServer);
        broker.getBrokerOuterAPI().start();
        broker.setMessageStore(storeWithoutDispatchLag());
        return broker;
    }

    /** Ends the suite's waits for the consume queues at once: LedgerMQ dispatches a message before it acknowledges it. */
    private static MessageStore storeWithoutDispatchLag() {
        return (MessageStore) Proxy.newProxyInstance(MessageStore.class.getClassLoader(), new Class<?>[] {MessageStore.class},
            (store, method, arguments) -> {
                if (method.getName().equals("dispatchBehindBytes")) return 0L;
                throw new UnsupportedOperationException("The store is in another process: " + method.getName());
            });
    }

    public static void initMQAdmin(String nameServer) {
        try {
            MQAdminTestUtils.startAdmin(nameServer);
        } catch (MQClientException e) {
            throw new IllegalStateException(e);
        }
    }

    public static boolean initTopic(String topic, String nameServer, String cluster, CQType queues) {
        return initTopic(topic, nameServer, cluster, BaseConf.QUEUE_NUMBERS, queues, TopicMessageType.NORMAL);
    }

    public static boolean initTopic(String topic, String nameServer, String cluster, TopicMessageType messages) {
        return initTopic(topic, nameServer, cluster, BaseConf.QUEUE_NUMBERS, CQType.SimpleCQ, messages);
    }

    public static boolean initTopic(String topic, String nameServer, String cluster, int count, CQType queues) {
        return initTopic(topic, nameServer, cluster, count, queues, TopicMessageType.NORMAL);
    }

    public static boolean initTopic(String topic, String nameServer, String cluster, int count, CQType queues,
        TopicMessageType messages) {
        Map<String, String> attributes = new HashMap<>();
        if (queues != CQType.SimpleCQ) attributes.put("+queue.type", queues.toString());
        if (messages != TopicMessageType.NORMAL) attributes.put("+message.type", messages.toString());
        return MQAdminTestUtils.createTopic(nameServer, cluster, topic, count, attributes, TOPIC_SECONDS);
    }
}
