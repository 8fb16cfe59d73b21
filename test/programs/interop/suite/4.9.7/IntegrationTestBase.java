package org.apache.rocketmq.test.base;

import org.apache.rocketmq.test.util.MQAdmin;
import org.junit.Assert;

/** Takes the place of the suite's class of this name, which starts name servers and brokers in the tests' own process. */
public class IntegrationTestBase extends RunningCluster {
    private static final int QUEUES = 8;

    public static boolean initTopic(String topic, String nameServer, String cluster) {
        Assert.assertTrue("topic " + topic, MQAdmin.createTopic(nameServer, cluster, topic, QUEUES));
        return true;
    }
}
