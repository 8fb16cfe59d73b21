import com.hivemq.client.mqtt.MqttClient;
import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5BlockingClient;
import io.netty.handler.ssl.util.InsecureTrustManagerFactory;
import jakarta.jms.Connection;
import jakarta.jms.MessageConsumer;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.TemporaryTopic;
import jakarta.jms.TextMessage;
import jakarta.jms.Topic;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Runs Qpid JMS, HiveMQ's client and RocketMQ's two Java clients as the users of run.sh: Access PORT_OFFSET MQADMIN. Prints TAP. */
public class Access {
    private static final int SOON_S = 30;
    private static final ClientServiceProvider GRPC = ClientServiceProvider.loadService();
    private static int offset;
    private static String mqadmin;
    private static int number = 0;
    private static int failed = 0;

    private interface Step {
        void run() throws Exception;
    }

    public static void main(String[] args) {
        offset = Integer.parseInt(args[0]);
        mqadmin = args[1];
        test("a durable subscription belongs to its user", Access::durable);
        test("temporary destinations work with one topic's permission", Access::temporary);
        test("a gRPC client in another time zone has its topic and group, and no others", Access::grpc);
        test("the proxy's remoting port needs an account", Access::remoting);
        test("everything open ends when its user is disabled", Access::disabled);
        System.out.println("1.." + number);
        System.exit(failed == 0 ? 0 : 1);
    }

    private static void test(String name, Step step) {
        try {
            step.run();
            System.out.printf("ok %d - %s%n", ++number, name);
        } catch (Throwable problem) {
            failed++;
            System.out.printf("not ok %d - %s%n", ++number, name);
            problem.printStackTrace();
        }
    }

    private static void equal(Object found, Object wanted) {
        if (!wanted.equals(found)) throw new AssertionError("found " + found + ", wanted " + wanted);
    }

    private static void refused(String reason, Step step) {
        try {
            step.run();
        } catch (Exception problem) {
            for (Throwable cause = problem; cause != null; cause = cause.getCause())
                if (cause.toString().contains(reason)) return;
            throw new AssertionError("refused, but not with " + reason, problem);
        }
        throw new AssertionError("not refused: " + reason);
    }

    private static Connection jms(String user, String clientId) throws Exception {
        String url = "amqps://127.0.0.1:" + (5672 + offset) + "?transport.trustAll=true&transport.verifyHost=false";
        Connection connection = new JmsConnectionFactory(url).createConnection(user, user + "-secret");
        connection.setClientID(clientId);
        connection.start();
        return connection;
    }

    private static String next(MessageConsumer consumer) throws Exception {
        return ((TextMessage) consumer.receive(SOON_S * 1000)).getText();
    }

    private static void durable() throws Exception {
        try (Connection shop = jms("shop", "app")) {
            Session session = shop.createSession();
            Topic orders = session.createTopic("Orders");
            session.createDurableConsumer(orders, "s").close();
            session.createProducer(orders).send(session.createTextMessage("kept"));
            refused("no permission", () -> session.createProducer(session.createTopic("Salaries")));
        }
        try (Connection other = jms("other", "app")) {
            Session session = other.createSession();
            refused("another user", () -> session.createDurableConsumer(session.createTopic("Orders"), "s"));
            refused("no permission", () -> session.unsubscribe("s"));
        }
        try (Connection shop = jms("shop", "app")) {
            Session session = shop.createSession();
            try (MessageConsumer consumer = session.createDurableConsumer(session.createTopic("Orders"), "s")) {
                equal(next(consumer), "kept");
            }
            session.unsubscribe("s");
        }
    }

    private static void temporary() throws Exception {
        try (Connection shop = jms("shop", "asks"); Connection other = jms("other", "answers")) {
            Session asking = shop.createSession();
            Session answering = other.createSession(Session.SESSION_TRANSACTED);
            TemporaryQueue queue = asking.createTemporaryQueue();
            TemporaryTopic topic = asking.createTemporaryTopic();
            for (var destination : List.of(queue, topic)) {
                MessageConsumer consumer = asking.createConsumer(destination);
                answering.createProducer(destination).send(answering.createTextMessage("reply"));
                answering.commit();
                equal(next(consumer), "reply");
            }
        }
    }

    private static ClientConfiguration grpcOf(String user) {
        return ClientConfiguration.newBuilder()
            .setEndpoints("127.0.0.1:" + (8081 + offset))
            .setRequestTimeout(Duration.ofSeconds(10))
            .setCredentialProvider(new StaticSessionCredentialsProvider(user, user + "-secret"))
            .build();
    }

    private static SimpleConsumer consumer(String user, String group, int waitS) throws Exception {
        return GRPC.newSimpleConsumerBuilder()
            .setClientConfiguration(grpcOf(user))
            .setConsumerGroup(group)
            .setAwaitDuration(Duration.ofSeconds(waitS))
            .setSubscriptionExpressions(Map.of("Orders", FilterExpression.SUB_ALL))
            .build();
    }

    private static void grpc() throws Exception {
        try (Producer producer = GRPC.newProducerBuilder().setClientConfiguration(grpcOf("shop")).setTopics("Orders").build();
                SimpleConsumer consumer = consumer("shop", "shop-billing", 5)) {
            List<MessageView> got = List.of();
            for (int i = 0; i < 10 && got.isEmpty(); i++) {
                producer.send(GRPC.newMessageBuilder().setTopic("Orders").setBody(new byte[1]).build());
                got = consumer.receive(1, Duration.ofSeconds(30));
            }
            consumer.ack(got.get(0));
            refused("no permission", () -> producer.send(GRPC.newMessageBuilder().setTopic("Salaries").setBody(new byte[1]).build()));
        }
    }

    private static void remoting() throws Exception {
        for (String user : List.of("shop", "")) {
            DefaultMQProducer producer = new DefaultMQProducer(
                "producer", user.isEmpty() ? null : new AclClientRPCHook(new SessionCredentials(user, user + "-secret")));
            producer.setNamesrvAddr("127.0.0.1:" + (8080 + offset));
            producer.setUseTLS(true);
            producer.setSendMsgTimeout(15_000);
            producer.start();
            try {
                var api = producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl();
                refused(user.isEmpty() ? "username cannot be null" : "no permission", () -> api.getTopicListFromNameServer(10_000));
                if (!user.isEmpty()) producer.send(new Message("Orders", new byte[1]));
            } finally {
                producer.shutdown();
            }
        }
    }

    private static Mqtt5BlockingClient mqtt(String user, CompletableFuture<Long> ended) {
        return MqttClient.builder().useMqttVersion5().identifier(user).serverHost("127.0.0.1").serverPort(8883 + offset)
            .sslConfig().trustManagerFactory(InsecureTrustManagerFactory.INSTANCE).hostnameVerifier((host, session) -> true).applySslConfig()
            .simpleAuth().username(user).password((user + "-secret").getBytes()).applySimpleAuth()
            .addDisconnectedListener(context -> ended.complete(System.nanoTime()))
            .buildBlocking();
    }

    private static void disabled() throws Exception {
        CompletableFuture<Long> jmsEnded = new CompletableFuture<>();
        CompletableFuture<Long> mqttEnded = new CompletableFuture<>();
        Connection connection = jms("other", "open");
        connection.setExceptionListener(problem -> jmsEnded.complete(System.nanoTime()));
        Session session = connection.createSession();
        var sender = session.createProducer(session.createQueue("Orders"));
        Mqtt5BlockingClient device = mqtt("other", mqttEnded);
        device.connectWith().willPublish().topic("Orders/will").payload(new byte[1]).applyWillPublish().send();
        Mqtt5BlockingClient watcher = mqtt("shop", new CompletableFuture<>());
        watcher.connect();
        var seen = watcher.publishes(MqttGlobalPublishFilter.ALL);
        watcher.subscribeWith().topicFilter("Orders/#").send();
        SimpleConsumer consumer = consumer("other", "other-waiting", 20);
        CompletableFuture<Long> grpcEnded = CompletableFuture.supplyAsync(() -> {
            refused("disabled", () -> {
                for (;;) consumer.receive(32, Duration.ofSeconds(60));
            });
            return System.nanoTime();
        });

        Process change = new ProcessBuilder(mqadmin, "updateUser", "-c", "DefaultCluster", "-u", "other", "-s", "disable").start();
        equal(change.waitFor(), 0);
        long changed = System.nanoTime();
        for (var door : Map.of("JMS", jmsEnded, "MQTT", mqttEnded, "gRPC", grpcEnded).entrySet())
            System.out.printf("# %s ended %d ms after mqadmin%n", door.getKey(), (door.getValue().get(SOON_S, TimeUnit.SECONDS) - changed) / 1_000_000);
        refused("Exception", () -> sender.send(session.createTextMessage("late")));
        watcher.publishWith().topic("Orders/last").qos(MqttQos.AT_LEAST_ONCE).send();
        equal(seen.receive(SOON_S, TimeUnit.SECONDS).orElseThrow().getTopic().toString(), "Orders/last");
    }
}
