package ledgermq.failover;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * {@code Main NAMESERVERS PREFIX [ACCESS_KEY SECRET_KEY]}: three applications with the client's default settings, on the topics
 * PREFIXPlain, PREFIXOrdered and PREFIXTransactions. Each line "mark" on the standard input begins a new interval, the end of the input ends the sends. Prints one line
 * of JSON for each application when its consumer has everything, or after {@link #COMPLETE_MS}.
 */
public final class Main {
    private static final int PAUSE_MS = Integer.getInteger("pauseMs", 10);
    /** After a pause, RocketMQ 5.5.1 can keep a closed connection in its group, with half the queues, for 130 s. */
    private static final int COMPLETE_MS = 160_000;
    private static final int ROUTE_ATTEMPTS = 20;
    /** One of so many transactions is left open, so that the broker has to ask. */
    private static final int DOUBT = 20;

    /** Signs the requests; null if the brokers need no account. */
    static RPCHook account;

    private Main() {}

    public static void main(String[] args) {
        try {
            run(args);
            Runtime.getRuntime().halt(0);
        } catch (Exception failure) {
            // Threads of the client would keep the process.
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private static void run(String[] args) throws Exception {
        String nameServers = args[0];
        if (args.length > 2) account = new AclClientRPCHook(new SessionCredentials(args[2], args[3]));
        List<Flow> flows = new ArrayList<>();
        flows.add(plain(nameServers, args[1] + "Plain"));
        flows.add(ordered(nameServers, args[1] + "Ordered"));
        flows.add(transactions(nameServers, args[1] + "Transactions"));
        for (Flow flow : flows) flow.start(nameServers);
        System.out.println("started");
        BufferedReader orders = new BufferedReader(new InputStreamReader(System.in));
        while (orders.readLine() != null) for (Flow flow : flows) flow.mark();
        for (Flow flow : flows) flow.drain();
        long until = System.nanoTime() + COMPLETE_MS * 1_000_000L;
        for (Flow flow : flows) while (flow.missing() > 0 && System.nanoTime() < until) Thread.sleep(50);
        for (Flow flow : flows) System.out.println(flow.result());
        for (Flow flow : flows) flow.close();
    }

    private static Flow plain(String nameServers, String topic) throws Exception {
        DefaultMQProducer producer = started(new DefaultMQProducer(topic + "Producer", account), nameServers, topic);
        return new Flow(topic, false, PAUSE_MS, number -> {
            Message message = new Message(topic, String.valueOf(number).getBytes());
            return producer.send(message).getSendStatus() == SendStatus.SEND_OK;
        });
    }

    /** All messages go to one queue. A send to a chosen queue has one attempt; the application repeats it. */
    private static Flow ordered(String nameServers, String topic) throws Exception {
        DefaultMQProducer producer = started(new DefaultMQProducer(topic + "Producer", account), nameServers, topic);
        return new Flow(topic, true, PAUSE_MS * 2, number -> {
            Message message = new Message(topic, String.valueOf(number).getBytes());
            return producer.send(message, (queues, body, key) -> smallest(queues), null).getSendStatus() == SendStatus.SEND_OK;
        });
    }

    private static MessageQueue smallest(List<MessageQueue> queues) {
        return queues.stream().min(MessageQueue::compareTo).get();
    }

    private static Flow transactions(String nameServers, String topic) throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer(topic + "Producer", account);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object number) {
                return (int) number % DOUBT == 0 ? LocalTransactionState.UNKNOW : LocalTransactionState.COMMIT_MESSAGE;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        started(producer, nameServers, topic);
        return new Flow(topic, false, PAUSE_MS * 4, number -> {
            Message message = new Message(topic, String.valueOf(number).getBytes());
            return producer.sendMessageInTransaction(message, number).getSendStatus() == SendStatus.SEND_OK;
        });
    }

    /** A client whose first question takes more than 3 s does not start, as on a busy machine that still loads its classes. */
    private static void untilRouted(DefaultMQProducer producer, String topic) throws Exception {
        for (int attempt = 1; ; attempt += 1) {
            try {
                producer.fetchPublishMessageQueues(topic);
                return;
            } catch (MQClientException failure) {
                if (attempt == ROUTE_ATTEMPTS) throw failure;
            }
        }
    }

    /** The property {@code refreshMs} replaces the default intervals of route polls and heartbeats. */
    static void configure(ClientConfig client, String nameServers) {
        client.setNamesrvAddr(nameServers);
        Integer refreshMs = Integer.getInteger("refreshMs");
        if (refreshMs == null) return;
        client.setPollNameServerInterval(refreshMs);
        client.setHeartbeatBrokerInterval(refreshMs);
    }

    private static <P extends DefaultMQProducer> P started(P producer, String nameServers, String topic) throws Exception {
        configure(producer, nameServers);
        producer.start();
        untilRouted(producer, topic);
        return producer;
    }
}
