package org.apache.rocketmq.test.base;

import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.namesrv.NamesrvConfig;
import org.apache.rocketmq.namesrv.NamesrvController;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
import org.apache.rocketmq.store.config.MessageStoreConfig;

/** Objects that stand for the name server and the masters of a running cluster and are never started: the suite asks them for addresses and names. */
public class RunningCluster {
    private static final String[] NAME_SERVER = System.getProperty("suite.nameServer").split(":");
    private static final String CLUSTER = System.getProperty("suite.cluster");
    /** NAME=HOST:PORT of each master. */
    private static final String[] BROKERS = System.getProperty("suite.brokers").split(",");
    private static final AtomicInteger next = new AtomicInteger();

    public static NamesrvController createAndStartNamesrv() {
        return new NamesrvController(new NamesrvConfig(), listeningAt(NAME_SERVER[1]));
    }

    /** The next one. */
    public static BrokerController createAndStartBroker(String nameServer) {
        String[] words = BROKERS[next.getAndIncrement()].split("[=:]");
        BrokerConfig config = new BrokerConfig();
        config.setBrokerClusterName(CLUSTER);
        config.setBrokerName(words[0]);
        config.setBrokerIP1(words[1]);
        config.setNamesrvAddr(nameServer);
        return new BrokerController(config, listeningAt(words[2]), new NettyClientConfig(), new MessageStoreConfig());
    }

    private static NettyServerConfig listeningAt(String port) {
        NettyServerConfig server = new NettyServerConfig();
        server.setListenPort(Integer.parseInt(port));
        return server;
    }
}
