package ledgermq.interop;

import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyRemotingClient;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** A scenario's fixture: unique names, clients that are closed after it, and common steps. */
public final class Kit {
    private static final int QUERY_CONSUMER_OFFSET = 14;
    private static final Random RANDOM = new Random();
    public final Options options;
    /** Signs requests; null without an access key. */
    public final RPCHook signer;
    private final Deque<Runnable> closing = new ArrayDeque<>();
    private final List<String> notes = Collections.synchronizedList(new ArrayList<>());
    private DefaultMQAdminExt admin;
    private NettyRemotingClient remoting;

    Kit(Options options) {
        this.options = options;
        signer = options.accessKey == null ? null : signer(options.accessKey, options.secretKey);
    }

    public static RPCHook signer(String accessKey, String secretKey) {
        return new AclClientRPCHook(new SessionCredentials(accessKey, secretKey));
    }

    // Names

    public String fresh(String hint) {
        return "interop_" + hint + "_" + Long.toString(System.currentTimeMillis() % 100_000_000, 36) + Integer.toString(RANDOM.nextInt(46_656) + 46_656, 36);
    }

    /** Creates a topic with this many queues, and waits until the name servers know it. */
    public String topic(int queues) throws Exception {
        return topic(queues, 6);
    }

    public String topic(int queues, int perm) throws Exception {
        String topic = fresh("t");
        setTopic(topic, queues, queues, perm);
        Check.eventually("a route for the new topic " + topic, 10, () -> !admin().examineTopicRouteInfo(topic).getQueueDatas().isEmpty());
        return topic;
    }

    public void setTopic(String topic, int readQueues, int writeQueues, int perm) throws Exception {
        TopicConfig config = new TopicConfig(topic);
        config.setReadQueueNums(readQueues);
        config.setWriteQueueNums(writeQueues);
        config.setPerm(perm);
        admin().createAndUpdateTopicConfig(leader(), config);
    }

    // The cluster

    /** Addresses of the broker by id; the leader is 0. */
    public Map<Long, String> brokers() throws Exception {
        var data = admin().examineBrokerClusterInfo().getBrokerAddrTable().get(options.broker);
        Check.that(data != null, "a broker called %s in cluster %s", options.broker, options.cluster);
        return new TreeMap<>(data.getBrokerAddrs());
    }

    public String leader() throws Exception {
        String[] address = new String[1];
        Check.eventually("a leader (broker id 0) of " + options.broker, 30, () -> (address[0] = brokers().get(0L)) != null);
        return address[0];
    }

    // Clients. Each has an instance name of its own, so that no two share a connection.

    public <T extends DefaultMQProducer> T start(T producer) throws Exception {
        producer.setNamesrvAddr(options.namesrv);
        producer.setInstanceName(fresh("i"));
        producer.start();
        onClose(producer::shutdown);
        return producer;
    }

    public DefaultMQProducer producer() throws Exception {
        return start(new DefaultMQProducer(fresh("p"), signer));
    }

    public TransactionMQProducer transactionProducer(org.apache.rocketmq.client.producer.TransactionListener listener) throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer(fresh("p"), signer);
        producer.setTransactionListener(listener);
        return start(producer);
    }

    /** Returns a consumer that is not started yet. */
    public DefaultMQPushConsumer consumer(String group) {
        return prepare(new DefaultMQPushConsumer(group, signer, new AllocateMessageQueueAveragely()));
    }

    public DefaultMQPushConsumer prepare(DefaultMQPushConsumer consumer) {
        consumer.setNamesrvAddr(options.namesrv);
        consumer.setInstanceName(fresh("i"));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setConsumeThreadMin(4);
        consumer.setConsumeThreadMax(8);
        onClose(consumer::shutdown);
        return consumer;
    }

    public DefaultLitePullConsumer litePull(String group) {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(group, signer);
        consumer.setNamesrvAddr(options.namesrv);
        consumer.setInstanceName(fresh("i"));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        onClose(consumer::shutdown);
        return consumer;
    }

    @SuppressWarnings("deprecation")
    public DefaultMQPullConsumer pull(String group) throws Exception {
        DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(group, signer);
        consumer.setNamesrvAddr(options.namesrv);
        consumer.setInstanceName(fresh("i"));
        consumer.start();
        onClose(consumer::shutdown);
        return consumer;
    }

    public synchronized DefaultMQAdminExt admin() throws Exception {
        if (admin == null) {
            DefaultMQAdminExt created = new DefaultMQAdminExt(signer, 10_000);
            created.setNamesrvAddr(options.namesrv);
            created.setInstanceName(fresh("i"));
            created.setAdminExtGroup(fresh("a"));
            created.start();
            admin = created;
            onClose(created::shutdown);
        }
        return admin;
    }

    /** Sends a raw request, which bypasses the client's validation. */
    public RemotingCommand request(String address, int code, Map<String, String> fields, byte[] body) throws Exception {
        synchronized (this) {
            if (remoting == null) {
                remoting = new NettyRemotingClient(new NettyClientConfig());
                remoting.registerRPCHook(signer);
                remoting.start();
                onClose(remoting::shutdown);
            }
        }
        RemotingCommand command = RemotingCommand.createRequestCommand(code, null);
        command.setExtFields(new HashMap<>(fields));
        command.setBody(body);
        return remoting.invokeSync(address, command, 5000);
    }

    // Common steps

    public static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    public static byte[] randomBytes(int length) {
        byte[] bytes = new byte[length];
        RANDOM.nextBytes(bytes);
        return bytes;
    }

    public static List<String> keys(String prefix, int from, int to) {
        List<String> keys = new ArrayList<>();
        for (int i = from; i < to; i++) {
            keys.add(prefix + i);
        }
        return keys;
    }

    public SendResult send(DefaultMQProducer producer, String topic, String tag, String key) throws Exception {
        return sent(producer.send(new Message(topic, tag, key, bytes("body of " + key))));
    }

    public List<SendResult> sendAll(DefaultMQProducer producer, String topic, String tag, List<String> keys) throws Exception {
        List<SendResult> results = new ArrayList<>();
        for (String key : keys) {
            results.add(send(producer, topic, tag, key));
        }
        return results;
    }

    public static SendResult sent(SendResult result) {
        Check.equal("send status", SendStatus.SEND_OK, result.getSendStatus());
        return result;
    }

    /** Counts the topic's messages queue by queue: RocketMQ 5's examineTopicStats needs a 5.x broker. */
    public long stored(String topic) throws Exception {
        long count = 0;
        for (MessageQueue queue : queues(topic)) {
            count += admin().maxOffset(queue) - admin().minOffset(queue);
        }
        return count;
    }

    public List<MessageQueue> queues(String topic) throws Exception {
        List<MessageQueue> queues = new ArrayList<>();
        for (var data : admin().examineTopicRouteInfo(topic).getQueueDatas()) {
            for (int id = 0; id < data.getReadQueueNums(); id++) {
                queues.add(new MessageQueue(topic, data.getBrokerName(), id));
            }
        }
        return queues;
    }

    /** Waits for exactly this count: a broker may acknowledge a message just before its queue shows it. */
    public void checkStored(String topic, long count) throws Exception {
        try {
            Check.eventually("messages in " + topic, 5, () -> stored(topic) >= count);
        } catch (AssertionError e) {
            Check.equal("messages stored in " + topic, count, stored(topic));
        }
        Check.equal("messages stored in " + topic, count, stored(topic));
    }

    /** Waits until the consumer reads its retry topic, which the first member of a group finds late. */
    public static void awaitRetryQueue(DefaultMQPushConsumer consumer) throws Exception {
        Check.eventually("the consumer to own the queue of its retry topic", 45, () -> consumer.getDefaultMQPushConsumerImpl().getRebalanceImpl()
            .getProcessQueueTable().keySet().stream().anyMatch(queue -> queue.getTopic().startsWith("%RETRY%")));
    }

    /** Reads a topic from end to end, without a group's offsets. */
    @SuppressWarnings("deprecation")
    public List<MessageExt> readAll(String topic) throws Exception {
        DefaultMQPullConsumer consumer = pull(fresh("g"));
        List<MessageExt> all = new ArrayList<>();
        for (MessageQueue queue : new TreeSet<>(consumer.fetchSubscribeMessageQueues(topic))) {
            all.addAll(read(consumer, queue, consumer.minOffset(queue), Integer.MAX_VALUE));
        }
        return all;
    }

    @SuppressWarnings("deprecation")
    public List<MessageExt> read(DefaultMQPullConsumer consumer, MessageQueue queue, long from, int limit) throws Exception {
        List<MessageExt> all = new ArrayList<>();
        long offset = from;
        while (all.size() < limit) {
            PullResult result = consumer.pull(queue, "*", offset, 32);
            offset = result.getNextBeginOffset();
            if (result.getPullStatus() == PullStatus.FOUND) {
                all.addAll(result.getMsgFoundList());
            } else if (result.getPullStatus() != PullStatus.NO_MATCHED_MSG) {
                break;
            }
        }
        return all;
    }

    /** The committed offset of a group in a topic, summed over its queues; one that was never committed counts as 0. */
    public long committed(String group, String topic) throws Exception {
        String leader = leader();
        long sum = 0;
        for (MessageQueue queue : queues(topic)) {
            RemotingCommand response = request(leader, QUERY_CONSUMER_OFFSET, Map.of("consumerGroup", group, "topic", topic, "queueId", String.valueOf(queue.getQueueId())), null);
            Check.that(response.getCode() == 0 || response.getCode() == 22, "an offset of group %s, got code %d, %s", group, response.getCode(), response.getRemark());
            sum += response.getCode() == 0 ? Long.parseLong(response.getExtFields().get("offset")) : 0;
        }
        return sum;
    }

    /** Runs a hook of the caller's with the broker's address in the environment. */
    public void hook(String name, String address) throws Exception {
        ProcessBuilder builder = new ProcessBuilder("bash", "-c", options.value(name));
        builder.environment().put("BROKER_ADDR", address);
        builder.redirectErrorStream(true);
        builder.redirectOutput(ProcessBuilder.Redirect.DISCARD);
        Process process = builder.start();
        Check.that(process.waitFor(120, TimeUnit.SECONDS), "the hook --%s to end within 120 s", name);
        Check.equal("exit code of the hook --" + name, 0, process.exitValue());
    }

    public void note(String format, Object... args) {
        notes.add(Check.shorten(String.format(Locale.ROOT, format, args).replaceAll("\\s+", " ")));
    }

    List<String> notes() {
        synchronized (notes) {
            return notes.stream().collect(Collectors.toList());
        }
    }

    public void onClose(Runnable closer) {
        synchronized (closing) {
            closing.push(closer);
        }
    }

    void close() {
        for (;;) {
            Runnable next;
            synchronized (closing) {
                next = closing.poll();
            }
            if (next == null) {
                return;
            }
            try {
                next.run();
            } catch (RuntimeException e) {
                // A client that never started may fail to stop.
            }
        }
    }
}
