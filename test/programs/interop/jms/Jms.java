import jakarta.jms.*;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.UUID;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.common.message.MessageExt;

/** Runs Apache Qpid JMS against a gateway: Jms URL NAME_SERVER [CASE …]. Prints TAP. */
public class Jms {
    private static final long SOON = 15_000;
    private static final long NOTHING = 600;
    private static String url;
    private static String nameServer;
    private static int number = 0;
    private static int failed = 0;

    private interface Case {
        void run(Connection connection) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        url = args[0];
        nameServer = args[1];
        List<String> wanted = new ArrayList<>(List.of(args).subList(2, args.length));
        test(wanted, "text", Jms::text);
        test(wanted, "types", Jms::types);
        test(wanted, "order", Jms::order);
        test(wanted, "receiveNoWait", Jms::receiveNoWait);
        test(wanted, "consumerForEach", Jms::consumerForEach);
        test(wanted, "topic", Jms::topic);
        test(wanted, "durable", Jms::durable);
        test(wanted, "shared", Jms::shared);
        test(wanted, "sharedInUse", Jms::sharedInUse);
        test(wanted, "groups", Jms::groups);
        if (System.getenv("MAKE_KEYED") != null) test(wanted, "keys", Jms::keys);
        test(wanted, "clientAcknowledge", Jms::clientAcknowledge);
        test(wanted, "manyUnacknowledged", Jms::manyUnacknowledged);
        test(wanted, "recover", Jms::recover);
        test(wanted, "redelivery", Jms::redelivery);
        test(wanted, "transacted", Jms::transacted);
        test(wanted, "selector", Jms::selector);
        if (System.getenv("RESTART_GATEWAY") != null) test(wanted, "restart", Jms::restart);
        test(wanted, "operators", Jms::operators);
        test(wanted, "several", Jms::several);
        test(wanted, "individual", Jms::individual);
        test(wanted, "noLocal", Jms::noLocal);
        test(wanted, "browser", Jms::browser);
        test(wanted, "request", Jms::request);
        test(wanted, "delay", Jms::delay);
        test(wanted, "timeToLive", Jms::timeToLive);
        test(wanted, "priority", Jms::priority);
        test(wanted, "large", Jms::large);
        test(wanted, "clientId", Jms::clientId);
        test(wanted, "dotted", Jms::dotted);
        test(wanted, "trace", Jms::trace);
        test(wanted, "manySessions", Jms::manySessions);
        test(wanted, "toRocketMq", Jms::toRocketMq);
        test(wanted, "fromRocketMq", Jms::fromRocketMq);
        if (System.getenv("KILL_LEADER") != null) test(wanted, "failover", Jms::failover);
        if (wanted.contains("speed")) test(wanted, "speed", Jms::speed);
        System.out.println("1.." + number);
        System.exit(failed == 0 ? 0 : 1);
    }

    private static void test(List<String> wanted, String name, Case run) {
        if (!wanted.isEmpty() && !wanted.contains(name)) return;
        number++;
        long began = System.nanoTime();
        try (Connection connection = connect()) {
            connection.start();
            run.run(connection);
            System.out.printf("ok %d - %s # time=%dms%n", number, name, (System.nanoTime() - began) / 1_000_000);
        } catch (Throwable problem) {
            failed++;
            System.out.printf("not ok %d - %s%n  ---%n  %s%n", number, name, problem);
            for (StackTraceElement at : problem.getStackTrace())
                if (at.getClassName().startsWith("Jms")) System.out.println("  at " + at);
            System.out.println("  ...");
        }
    }

    private static Connection connect() throws JMSException {
        return new JmsConnectionFactory(url).createConnection();
    }

    private static String name() {
        return "jms-" + UUID.randomUUID().toString().substring(0, 8);
    }

    private static void equal(Object found, Object wanted) {
        if (!wanted.equals(found)) throw new AssertionError("found " + found + ", wanted " + wanted);
    }

    private static String textOf(Message message) throws JMSException {
        return message == null ? null : ((TextMessage) message).getText();
    }

    private static void text(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        TextMessage sent = session.createTextMessage("Grüße, 你好");
        sent.setStringProperty("colour", "red");
        sent.setIntProperty("size", 7);
        sent.setLongProperty("count", 1L << 40);
        sent.setBooleanProperty("isNew", true);
        sent.setDoubleProperty("weight", 1.5);
        sent.setJMSType("greeting");
        sent.setJMSCorrelationID("c-1");
        producer.send(sent);
        TextMessage got = (TextMessage) session.createConsumer(queue).receive(SOON);
        equal(got.getText(), "Grüße, 你好");
        equal(got.getStringProperty("colour"), "red");
        equal(got.getObjectProperty("size"), 7);
        equal(got.getObjectProperty("count"), 1L << 40);
        equal(got.getObjectProperty("isNew"), true);
        equal(got.getObjectProperty("weight"), 1.5);
        equal(got.getJMSType(), "greeting");
        equal(got.getJMSCorrelationID(), "c-1");
        equal(got.getJMSMessageID(), sent.getJMSMessageID());
        equal(got.getJMSDestination(), queue);
        equal(got.getJMSRedelivered(), false);
        equal(got.getIntProperty("JMSXDeliveryCount"), 1);
    }

    private static void types(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        BytesMessage bytes = session.createBytesMessage();
        bytes.writeBytes(new byte[] {0, 1, -1});
        producer.send(bytes);
        MapMessage map = session.createMapMessage();
        map.setInt("a", 1);
        map.setString("b", "two");
        producer.send(map);
        StreamMessage stream = session.createStreamMessage();
        stream.writeLong(5);
        stream.writeString("six");
        producer.send(stream);
        producer.send(session.createObjectMessage(new ArrayList<>(List.of("x", 3))));
        producer.send(session.createMessage());
        MessageConsumer consumer = session.createConsumer(queue);
        BytesMessage gotBytes = (BytesMessage) consumer.receive(SOON);
        equal(gotBytes.getBodyLength(), 3L);
        MapMessage gotMap = (MapMessage) consumer.receive(SOON);
        equal(gotMap.getObject("a"), 1);
        equal(gotMap.getString("b"), "two");
        StreamMessage gotStream = (StreamMessage) consumer.receive(SOON);
        equal(gotStream.readObject(), 5L);
        equal(gotStream.readString(), "six");
        ObjectMessage gotObject = (ObjectMessage) consumer.receive(SOON);
        equal(gotObject.getObject(), List.of("x", 3));
        Message empty = consumer.receive(SOON);
        equal(empty instanceof TextMessage || empty instanceof BytesMessage, false);
    }

    private static void dotted(Connection connection) throws Exception {
        String name = "com.acme." + name() + "/new orders";
        Session session = connection.createSession();
        Queue queue = session.createQueue(name);
        session.createProducer(null).send(queue, session.createTextMessage("queued"));
        Message got = session.createConsumer(queue).receive(SOON);
        equal(textOf(got), "queued");
        equal(got.getJMSDestination(), queue);
        try (Connection own = new JmsConnectionFactory(url).createConnection()) {
            own.setClientID(name());
            own.start();
            Session subscribing = own.createSession();
            Topic topic = subscribing.createTopic(name);
            MessageConsumer consumer = subscribing.createDurableConsumer(topic, "a.b");
            subscribing.createProducer(topic).send(subscribing.createTextMessage("published"));
            equal(textOf(consumer.receive(SOON)), "published");
            consumer.close();
            subscribing.unsubscribe("a.b");
        }
    }

    private static void trace(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageConsumer consumer = session.createConsumer(queue, "size = 7");
        for (int length : new int[] {20_000, 200_000}) {
            TextMessage sent = session.createTextMessage("failed");
            sent.setStringProperty("trace", "x".repeat(length));
            sent.setIntProperty("size", 7);
            session.createProducer(queue).send(sent);
            Message got = consumer.receive(SOON);
            equal(textOf(got), "failed");
            equal(got.getStringProperty("trace"), sent.getStringProperty("trace"));
            equal(got.getObjectProperty("size"), 7);
        }
    }

    private static void manySessions(Connection connection) throws Exception {
        String name = name();
        List<Session> sessions = new ArrayList<>();
        for (int i = 0; i < 200; i++) sessions.add(connection.createSession(Session.SESSION_TRANSACTED));
        for (Session session : sessions) {
            session.createProducer(session.createQueue(name)).send(session.createTextMessage("x"));
            session.commit();
        }
        Session session = connection.createSession();
        MessageConsumer consumer = session.createConsumer(session.createQueue(name));
        for (int i = 0; i < sessions.size(); i++) equal(textOf(consumer.receive(SOON)), "x");
    }

    private static void order(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        for (int i = 0; i < 500; i++) producer.send(session.createTextMessage(String.valueOf(i)));
        MessageConsumer consumer = session.createConsumer(queue);
        for (int i = 0; i < 500; i++) equal(textOf(consumer.receive(SOON)), String.valueOf(i));
        equal(String.valueOf(consumer.receive(NOTHING)), "null");

        // Those of several producers too, if they wait together.
        Queue both = session.createQueue(name());
        MessageProducer one = session.createProducer(both);
        MessageProducer two = connection.createSession().createProducer(both);
        for (int i = 0; i < 10; i++) (i % 2 == 0 ? one : two).send(session.createTextMessage(String.valueOf(i)));
        MessageConsumer next = session.createConsumer(both);
        for (int i = 0; i < 10; i++) equal(textOf(next.receive(SOON)), String.valueOf(i));
    }

    private static void receiveNoWait(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageConsumer consumer = session.createConsumer(queue);
        equal(String.valueOf(consumer.receiveNoWait()), "null");
        session.createProducer(queue).send(session.createTextMessage("now"));
        equal(textOf(consumer.receive(SOON)), "now");
    }

    /** As Spring's JmsTemplate receives: the others are prefetched each time. */
    private static void consumerForEach(Connection connection) throws Exception {
        Session sending = connection.createSession();
        Queue queue = sending.createQueue(name());
        for (int i = 0; i < 30; i++) sending.createProducer(queue).send(sending.createTextMessage(String.valueOf(i)));
        for (int i = 0; i < 30; i++)
            try (Session session = connection.createSession(); MessageConsumer consumer = session.createConsumer(queue)) {
                Message message = consumer.receive(SOON);
                equal(textOf(message), String.valueOf(i));
                equal(message.getJMSRedelivered(), false);
            }
    }

    private static void topic(Connection connection) throws Exception {
        Session session = connection.createSession();
        Topic topic = session.createTopic(name());
        MessageProducer producer = session.createProducer(topic);
        producer.send(session.createTextMessage("before"));
        MessageConsumer one = session.createConsumer(topic);
        MessageConsumer two = session.createConsumer(topic);
        producer.send(session.createTextMessage("after"));
        equal(textOf(one.receive(SOON)), "after");
        equal(textOf(two.receive(SOON)), "after");
    }

    private static void durable(Connection unused) throws Exception {
        String client = name();
        String topicName = name();
        try (Connection connection = connect()) {
            connection.setClientID(client);
            connection.start();
            Session session = connection.createSession();
            Topic topic = session.createTopic(topicName);
            MessageProducer producer = session.createProducer(topic);
            producer.send(session.createTextMessage("before"));
            session.createDurableConsumer(topic, "news").close();
            producer.send(session.createTextMessage("while away"));
        }
        try (Connection connection = connect()) {
            connection.setClientID(client);
            connection.start();
            Session session = connection.createSession();
            MessageConsumer consumer = session.createDurableConsumer(session.createTopic(topicName), "news");
            equal(textOf(consumer.receive(SOON)), "while away");
            equal(String.valueOf(consumer.receive(NOTHING)), "null");
            consumer.close();
            session.unsubscribe("news");
            try {
                session.unsubscribe("news");
                throw new AssertionError("there is no subscription any more");
            } catch (InvalidDestinationException expected) {
            }
        }
    }

    private static void shared(Connection connection) throws Exception {
        Session session = connection.createSession();
        Topic topic = session.createTopic(name());
        session.createProducer(topic).send(session.createTextMessage("before"));
        String subscription = name();
        MessageConsumer one = session.createSharedDurableConsumer(topic, subscription);
        MessageConsumer two = connection.createSession().createSharedDurableConsumer(topic, subscription);
        MessageProducer producer = session.createProducer(topic);
        for (int i = 0; i < 20; i++) producer.send(session.createTextMessage("m" + i));
        List<String> got = new ArrayList<>();
        long end = System.currentTimeMillis() + SOON;
        while (got.size() < 20 && System.currentTimeMillis() < end)
            for (MessageConsumer consumer : List.of(one, two)) {
                String text = textOf(consumer.receive(50));
                if (text != null) got.add(text);
            }
        equal(got.size(), 20);
        equal(got.stream().distinct().count(), 20L);
    }

    private static void sharedInUse(Connection connection) throws Exception {
        Session session = connection.createSession();
        Topic topic = session.createTopic(name());
        String subscription = name();
        MessageConsumer consumer = session.createSharedDurableConsumer(topic, subscription);
        try (Connection other = connect()) {
            Session second = other.createSession();
            try {
                second.createSharedDurableConsumer(topic, subscription, "size = 7");
                throw new AssertionError("the subscription has a consumer with another selector");
            } catch (JMSException expected) {
            }
            try {
                second.unsubscribe(subscription);
                throw new AssertionError("the subscription has a consumer");
            } catch (JMSException expected) {
            }
        }
        session.createProducer(topic).send(session.createTextMessage("still there"));
        equal(textOf(consumer.receive(SOON)), "still there");
        consumer.close();
        session.unsubscribe(subscription);
    }

    private static void groups(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        for (int i = 0; i < 3; i++) {
            int worker = i;
            connection.createSession().createConsumer(queue).setMessageListener(message -> {
                try {
                    got.add(worker + " " + message.getStringProperty("JMSXGroupID"));
                } catch (JMSException e) {
                    throw new RuntimeException(e);
                }
            });
        }
        MessageProducer producer = session.createProducer(queue);
        for (int i = 0; i < 60; i++) {
            Message message = session.createTextMessage("x");
            message.setStringProperty("JMSXGroupID", "g" + i % 6);
            producer.send(message);
        }
        for (long end = System.currentTimeMillis() + SOON; got.size() < 60 && System.currentTimeMillis() < end; )
            Thread.sleep(20);
        equal(got.size(), 60);
        equal(got.stream().distinct().count(), 6L);
    }

    /** A key whose message is not acknowledged waits alone, and each key keeps its order over three consumers. */
    private static void keys(Connection connection) throws Exception {
        String name = name();
        equal(new ProcessBuilder("sh", "-c", System.getenv("MAKE_KEYED") + " " + name).start().waitFor(), 0);
        Session session = connection.createSession();
        Queue queue = session.createQueue(name);
        MessageProducer producer = session.createProducer(queue);
        List<String> sent = new ArrayList<>();
        for (int i = 0; i < 20; i++)
            for (String key : List.of("s", "a", "b")) {
                Message message = session.createTextMessage(key + i);
                message.setStringProperty("JMSXGroupID", key);
                producer.send(message);
                sent.add(key + i);
            }
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        try (Connection slow = new JmsConnectionFactory(url + "?jms.prefetchPolicy.all=0").createConnection()) {
            slow.start();
            Message held = slow.createSession(Session.CLIENT_ACKNOWLEDGE).createConsumer(queue).receive(SOON);
            got.add(textOf(held));
            for (int i = 0; i < 3; i++)
                connection.createSession().createConsumer(queue).setMessageListener(message -> {
                    try {
                        got.add(textOf(message));
                    } catch (JMSException e) {
                        throw new RuntimeException(e);
                    }
                });
            for (long end = System.currentTimeMillis() + SOON; got.size() < 41 && System.currentTimeMillis() < end; )
                Thread.sleep(20);
            Thread.sleep(NOTHING);
            equal(got.size(), 41);
            equal(ofKey(got, textOf(held).substring(0, 1)), List.of(textOf(held)));
            held.acknowledge();
        }
        for (long end = System.currentTimeMillis() + SOON; got.size() < 60 && System.currentTimeMillis() < end; )
            Thread.sleep(20);
        for (String key : List.of("s", "a", "b")) equal(ofKey(got, key), ofKey(sent, key));
    }

    private static List<String> ofKey(List<String> texts, String key) {
        return List.copyOf(texts).stream().filter(text -> text.startsWith(key)).toList();
    }

    private static void manyUnacknowledged(Connection connection) throws Exception {
        Session session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
        Queue queue = session.createQueue(name());
        try (Connection fast = new JmsConnectionFactory(url + "?jms.forceAsyncSend=true").createConnection()) {
            Session sending = fast.createSession();
            MessageProducer producer = sending.createProducer(queue);
            for (int i = 0; i < 3_000; i++) producer.send(sending.createTextMessage(String.valueOf(i)));
        }
        MessageConsumer consumer = session.createConsumer(queue);
        Message last = null;
        for (int i = 0; i < 3_000; i++) {
            last = consumer.receive(SOON);
            equal(textOf(last), String.valueOf(i));
        }
        last.acknowledge();
    }

    private static void clientAcknowledge(Connection connection) throws Exception {
        Session session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        for (int i = 0; i < 3; i++) producer.send(session.createTextMessage("m" + i));
        MessageConsumer consumer = session.createConsumer(queue);
        consumer.receive(SOON);
        consumer.receive(SOON).acknowledge();
        equal(textOf(consumer.receive(SOON)), "m2");
        session.close();
        Session next = connection.createSession();
        Message again = next.createConsumer(queue).receive(SOON);
        equal(textOf(again), "m2");
        equal(again.getJMSRedelivered(), true);
    }

    private static void recover(Connection connection) throws Exception {
        Session session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        for (int i = 0; i < 3; i++) producer.send(session.createTextMessage("m" + i));
        MessageConsumer consumer = session.createConsumer(queue);
        for (int i = 0; i < 2; i++) equal(textOf(consumer.receive(SOON)), "m" + i);
        session.recover();
        for (int i = 0; i < 3; i++) {
            Message message = consumer.receive(SOON);
            equal(textOf(message), "m" + i);
            equal(message.getJMSRedelivered(), i < 2);
            if (i == 2) message.acknowledge();
        }
    }

    private static void redelivery(Connection connection) throws Exception {
        Queue queue = connection.createSession().createQueue(name());
        Session session = connection.createSession(Session.SESSION_TRANSACTED);
        session.createProducer(queue).send(session.createTextMessage("bad"));
        session.commit();
        MessageConsumer consumer = session.createConsumer(queue);
        // The pauses grow: sixteen deliveries take minutes.
        for (int deliveries = 1; deliveries <= 3; deliveries++) {
            equal(consumer.receive(SOON).getIntProperty("JMSXDeliveryCount"), deliveries);
            session.rollback();
        }
        session.close();
    }

    private static void transacted(Connection connection) throws Exception {
        Session session = connection.createSession(Session.SESSION_TRANSACTED);
        Queue from = session.createQueue(name());
        Queue to = session.createQueue(name());
        Session plain = connection.createSession();
        plain.createProducer(from).send(plain.createTextMessage("task"));
        MessageConsumer results = plain.createConsumer(to);
        MessageConsumer tasks = session.createConsumer(from);
        MessageProducer producer = session.createProducer(to);
        equal(textOf(tasks.receive(SOON)), "task");
        producer.send(session.createTextMessage("result 1"));
        equal(String.valueOf(results.receive(NOTHING)), "null");
        session.rollback();
        Message again = tasks.receive(SOON);
        equal(textOf(again), "task");
        equal(again.getIntProperty("JMSXDeliveryCount"), 2);
        producer.send(session.createTextMessage("result 2"));
        session.commit();
        equal(textOf(results.receive(SOON)), "result 2");
        equal(String.valueOf(tasks.receive(NOTHING)), "null");
        session.createProducer(null).send(session.createQueue("no*wildcards"), session.createTextMessage("refused"));
        try {
            session.commit();
            throw new AssertionError("a message was refused");
        } catch (TransactionRolledBackException expected) {
        }
    }

    private static void selector(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        for (int i = 0; i < 6; i++) {
            Message message = session.createTextMessage("m" + i);
            message.setIntProperty("n", i);
            message.setStringProperty("colour", i % 2 == 0 ? "red" : "blue");
            producer.send(message);
        }
        MessageConsumer red = session.createConsumer(queue, "colour = 'red' AND n BETWEEN 2 AND 9");
        equal(textOf(red.receive(SOON)), "m2");
        equal(textOf(red.receive(SOON)), "m4");
        red.close();
        MessageConsumer rest = session.createConsumer(queue);
        for (String text : List.of("m0", "m1", "m3", "m5")) equal(textOf(rest.receive(SOON)), text);
    }

    private static int browsed(Session session, Queue queue, String selector) throws Exception {
        try (QueueBrowser browser = session.createBrowser(queue, selector)) {
            return Collections.list(browser.getEnumeration()).size();
        }
    }

    private static void operators(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        Message message = session.createTextMessage("it");
        message.setStringProperty("name", "a_b%c'd");
        message.setByteProperty("b", (byte) -3);
        message.setShortProperty("s", (short) 12);
        message.setLongProperty("l", Long.MAX_VALUE);
        message.setFloatProperty("f", 0.5f);
        message.setBooleanProperty("yes", true);
        message.setJMSType("kind");
        message.setJMSCorrelationID("c-1");
        producer.setPriority(7);
        producer.send(message);
        Queue modes = session.createQueue(name());
        for (int mode : List.of(DeliveryMode.PERSISTENT, DeliveryMode.NON_PERSISTENT, DeliveryMode.NON_PERSISTENT))
            session.createProducer(modes).send(session.createTextMessage("it"), mode, Message.DEFAULT_PRIORITY, 0);
        equal(browsed(session, modes, "JMSDeliveryMode = 'PERSISTENT'"), 1);
        equal(browsed(session, modes, "JMSDeliveryMode = 'NON_PERSISTENT'"), 2);
        for (String matching : List.of(
            "name LIKE 'a!_b!%_''d' ESCAPE '!'", "name NOT LIKE 'x%'", "name IN ('x', 'a_b%c''d')", "name NOT IN ('x')",
            "missing IS NULL AND name IS NOT NULL", "b + 5 * 2 = 7", "s / 5 >= 2", "-b = 3", "f = 0.5 AND f < 1E0",
            "s BETWEEN 12 AND 13 AND s NOT BETWEEN 1 AND 2", "l = 9223372036854775807", "yes", "yes = TRUE AND NOT yes = FALSE",
            "name <> 'x'", "JMSType = 'kind' AND JMSPriority = 7 AND JMSCorrelationID = 'c-1'", "JMSDeliveryMode = 'PERSISTENT'",
            "JMSTimestamp > 0 AND JMSMessageID LIKE 'ID:%'", "(missing = 1 OR yes) AND (s >= 12)"))
            equal(matching + ": " + browsed(session, queue, matching), matching + ": 1");
        for (String other : List.of("missing = 1", "NOT missing = 1", "missing <> 1", "s > 12", "missing LIKE '%'", "name = 'A_B%C''D'"))
            equal(other + ": " + browsed(session, queue, other), other + ": 0");
        for (String wrong : List.of("name =", "LIKE 'x'", "a BETWEEN 1"))
            try {
                session.createConsumer(queue, wrong);
                throw new AssertionError("not a selector: " + wrong);
            } catch (InvalidSelectorException expected) {
            }
    }

    private static void several(Connection connection) throws Exception {
        Session session = connection.createSession(Session.SESSION_TRANSACTED);
        Queue one = session.createQueue(name());
        Queue two = session.createQueue(name());
        Queue three = session.createQueue(name());
        Session plain = connection.createSession();
        for (int i = 0; i < 3; i++)
            for (Queue queue : List.of(one, two)) plain.createProducer(queue).send(plain.createTextMessage("m" + i));
        MessageConsumer fromOne = session.createConsumer(one);
        MessageConsumer fromTwo = session.createConsumer(two);
        MessageProducer producer = session.createProducer(null);
        for (int round = 0; round < 2; round++) {
            for (int i = 0; i < 3; i++) {
                equal(textOf(fromOne.receive(SOON)), "m" + i);
                equal(textOf(fromTwo.receive(SOON)), "m" + i);
                producer.send(three, session.createTextMessage("r" + round + i));
            }
            if (round == 0) session.rollback();
            else session.commit();
        }
        equal(String.valueOf(fromOne.receive(NOTHING)) + fromTwo.receive(NOTHING), "nullnull");
        MessageConsumer results = plain.createConsumer(three);
        for (int i = 0; i < 3; i++) equal(textOf(results.receive(SOON)), "r1" + i);
        equal(String.valueOf(results.receive(NOTHING)), "null");
    }

    /** Qpid's own mode, in which a message is acknowledged without those before it. */
    private static void individual(Connection connection) throws Exception {
        Session session = connection.createSession(101);
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        for (int i = 0; i < 4; i++) producer.send(session.createTextMessage("m" + i));
        MessageConsumer consumer = session.createConsumer(queue);
        for (int i = 0; i < 4; i++) {
            Message message = consumer.receive(SOON);
            if (i % 2 == 1) message.acknowledge();
        }
        session.close();
        MessageConsumer rest = connection.createSession().createConsumer(queue);
        equal(textOf(rest.receive(SOON)) + textOf(rest.receive(SOON)), "m0m2");
        equal(String.valueOf(rest.receive(NOTHING)), "null");
    }

    private static void noLocal(Connection connection) throws Exception {
        Session session = connection.createSession();
        Topic topic = session.createTopic(name());
        MessageConsumer consumer = session.createConsumer(topic, null, true);
        session.createProducer(topic).send(session.createTextMessage("own"));
        try (Connection other = connect()) {
            Session sending = other.createSession();
            sending.createProducer(topic).send(sending.createTextMessage("another's"));
        }
        equal(textOf(consumer.receive(SOON)), "another's");
        equal(String.valueOf(consumer.receive(NOTHING)), "null");
    }

    private static void browser(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        for (int i = 0; i < 5; i++) producer.send(session.createTextMessage("m" + i));
        for (int round = 0; round < 2; round++) {
            QueueBrowser browser = session.createBrowser(queue);
            int count = 0;
            for (Enumeration<?> each = browser.getEnumeration(); each.hasMoreElements(); count++)
                equal(textOf((Message) each.nextElement()), "m" + count);
            equal(count, 5);
            browser.close();
        }
        // A consumer fetches all of them.
        MessageConsumer consumer = session.createConsumer(queue);
        equal(textOf(consumer.receive(SOON)), "m0");
        equal(browsed(session, queue, null), 4);
        consumer.close();
        equal(browsed(session, queue, null), 4);
        equal(textOf(session.createConsumer(queue).receive(SOON)), "m1");
    }

    private static void request(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue service = session.createQueue(name());
        MessageConsumer requests = session.createConsumer(service);
        Session serving = connection.createSession();
        TemporaryQueue answers = session.createTemporaryQueue();
        MessageConsumer consumer = session.createConsumer(answers);
        for (int i = 0; i < 3; i++) {
            Message question = session.createTextMessage("question " + i);
            question.setJMSReplyTo(answers);
            session.createProducer(service).send(question);
            Message got = requests.receive(SOON);
            Message answer = serving.createTextMessage("answer " + i);
            answer.setJMSCorrelationID(got.getJMSMessageID());
            serving.createProducer(null).send(got.getJMSReplyTo(), answer);
            Message reply = consumer.receive(SOON);
            equal(textOf(reply), "answer " + i);
            equal(reply.getJMSCorrelationID(), question.getJMSMessageID());
        }
        consumer.close();
        answers.delete();
    }

    private static void delay(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        MessageConsumer consumer = session.createConsumer(queue);
        producer.setDeliveryDelay(2_000);
        long sent = System.currentTimeMillis();
        producer.send(session.createTextMessage("later"));
        equal(textOf(consumer.receive(SOON)), "later");
        long took = System.currentTimeMillis() - sent;
        if (took < 1_950) throw new AssertionError("came after " + took + " ms");
    }

    private static void timeToLive(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        producer.setTimeToLive(300);
        producer.send(session.createTextMessage("short"));
        Thread.sleep(500);
        producer.setTimeToLive(0);
        producer.send(session.createTextMessage("long"));
        equal(textOf(session.createConsumer(queue).receive(SOON)), "long");
    }

    private static void priority(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        producer.setPriority(8);
        producer.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        producer.send(session.createTextMessage("urgent"));
        try (MessageConsumer consumer = session.createConsumer(queue)) {
            Message got = consumer.receive(SOON);
            equal(got.getJMSPriority(), 8);
            equal(got.getJMSDeliveryMode(), DeliveryMode.NON_PERSISTENT);
        }

        // Without prefetch, what waits comes by its priority.
        JmsConnectionFactory factory = new JmsConnectionFactory(url + "?jms.prefetchPolicy.all=0");
        try (Connection careful = factory.createConnection()) {
            careful.start();
            Session receiving = careful.createSession();
            MessageConsumer consumer = receiving.createConsumer(queue);
            for (int priority : new int[] {4, 0, 9, 4, 7, 9}) {
                producer.setPriority(priority);
                producer.send(session.createTextMessage(String.valueOf(priority)));
            }
            Thread.sleep(500);
            StringBuilder order = new StringBuilder();
            for (int i = 0; i < 6; i++) order.append(textOf(consumer.receive(SOON)));
            equal(order.toString(), "997440");
        }
    }

    private static void large(Connection connection) throws Exception {
        Session session = connection.createSession();
        Queue queue = session.createQueue(name());
        MessageProducer producer = session.createProducer(queue);
        String text = "0123456789abcdef".repeat(200_000);
        producer.send(session.createTextMessage(text));
        equal(textOf(session.createConsumer(queue).receive(SOON)).length(), text.length());
        try {
            producer.send(session.createTextMessage("x".repeat(5_000_000)));
            throw new AssertionError("it is larger than allowed");
        } catch (JMSException expected) {
            producer.send(session.createTextMessage("the producer goes on"));
        }
    }

    private static void clientId(Connection unused) throws Exception {
        String client = name();
        try (Connection first = connect(); Connection second = connect()) {
            first.setClientID(client);
            first.start();
            try {
                second.setClientID(client);
                second.start();
                throw new AssertionError("the client id is in use");
            } catch (InvalidClientIDException expected) {
            }
        }
    }

    private static void toRocketMq(Connection connection) throws Exception {
        String name = name();
        Session session = connection.createSession();
        MessageProducer producer = session.createProducer(session.createQueue(name));
        Message message = session.createTextMessage("for RocketMQ");
        message.setStringProperty("colour", "red");
        message.setJMSType("order");
        producer.send(message);
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer("from-jms-" + name);
        consumer.setNamesrvAddr(nameServer);
        consumer.setConsumeFromWhere(org.apache.rocketmq.common.consumer.ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(name, "order");
        consumer.start();
        try {
            List<MessageExt> got = Collections.emptyList();
            for (long end = System.currentTimeMillis() + SOON; got.isEmpty() && System.currentTimeMillis() < end; )
                got = consumer.poll(500);
            equal(new String(got.get(0).getBody(), "UTF-8"), "for RocketMQ");
            equal(got.get(0).getUserProperty("colour"), "red");
        } finally {
            consumer.shutdown();
        }
    }

    private static void fromRocketMq(Connection connection) throws Exception {
        String name = name();
        Session session = connection.createSession();
        MessageConsumer consumer = session.createConsumer(session.createQueue(name), "colour = 'blue'");
        DefaultMQProducer producer = new DefaultMQProducer("to-jms");
        producer.setNamesrvAddr(nameServer);
        producer.start();
        try {
            org.apache.rocketmq.common.message.Message message =
                new org.apache.rocketmq.common.message.Message(name, "order", "from RocketMQ".getBytes("UTF-8"));
            message.putUserProperty("colour", "blue");
            producer.send(message, 10_000);
            TextMessage got = (TextMessage) consumer.receive(SOON);
            equal(got.getText(), "from RocketMQ");
            equal(got.getStringProperty("colour"), "blue");
            equal(got.getJMSType(), "order");
        } finally {
            producer.shutdown();
        }
    }

    /** A queue and a durable subscription get every message once and in order through a restart. */
    private static void restart(Connection unused) throws Exception {
        String name = name();
        String options = "failover.reconnectDelay=100&failover.maxReconnectAttempts=-1&jms.clientID=" + name;
        try (Connection connection = new JmsConnectionFactory("failover:(" + url + ")?" + options).createConnection()) {
            connection.start();
            Session session = connection.createSession();
            List<MessageConsumer> consumers = List.of(session.createConsumer(session.createQueue(name)),
                session.createDurableConsumer(session.createTopic(name), "lasting"));
            MessageProducer producer = session.createProducer(session.createQueue(name));
            Process restart = null;
            int count = 0;
            for (int after = 0; after < 50; Thread.sleep(20)) {
                if (count == 50) restart = new ProcessBuilder("sh", "-c", System.getenv("RESTART_GATEWAY")).inheritIO().start();
                if (restart != null && !restart.isAlive()) after++;
                producer.send(session.createTextMessage(String.valueOf(count++)));
            }
            equal(restart.exitValue(), 0);
            for (MessageConsumer consumer : consumers)
                for (int i = 0; i < count; i++) equal(textOf(consumer.receive(30_000)), String.valueOf(i));
            equal(stored(name), (long) count);
        }
    }

    /** Kills the leader and the gateway while messages pass, and again the next ones. */
    private static void failover(Connection unused) throws Exception {
        int count = 2_000;
        int each = 10;
        String name = name();
        String all = name();
        String options = "failover.reconnectDelay=100&failover.maxReconnectAttempts=-1";
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        List<Exception> refused = Collections.synchronizedList(new ArrayList<>());
        try (Connection connection = new JmsConnectionFactory("failover:(" + url + ")?" + options).createConnection();
            Connection fast = new JmsConnectionFactory("failover:(" + url + ")?" + options).createConnection()) {
            connection.start();
            Session session = connection.createSession();
            Session receiving = connection.createSession();
            receiving.createConsumer(receiving.createQueue(name)).setMessageListener(message -> {
                try {
                    got.add(textOf(message));
                } catch (JMSException e) {
                    throw new RuntimeException(e);
                }
            });
            MessageProducer producer = session.createProducer(session.createQueue(name));
            Session sending = fast.createSession();
            MessageProducer asynchronous = sending.createProducer(sending.createQueue(all));
            CompletionListener confirmed = new CompletionListener() {
                public void onCompletion(Message message) {}

                public void onException(Message message, Exception reason) {
                    refused.add(reason);
                }
            };
            long longest = 0;
            for (int i = 0; i < count; i++) {
                if (i % 500 == 250)
                    new ProcessBuilder("sh", "-c", System.getenv(i % 1_000 == 250 ? "KILL_LEADER" : "KILL_GATEWAY")).start();
                for (int j = 0; j < each; j++)
                    asynchronous.send(sending.createTextMessage(String.valueOf(i * each + j)), confirmed);
                long began = System.currentTimeMillis();
                producer.send(session.createTextMessage(String.valueOf(i)));
                longest = Math.max(longest, System.currentTimeMillis() - began);
                Thread.sleep(5);
            }
            long sent = System.currentTimeMillis();
            while (missing(got, count) > 0 && System.currentTimeMillis() < sent + 90_000) Thread.sleep(200);
            System.out.printf("# longest send %d ms, the last message came %d ms after its send, %d came twice%n",
                longest, System.currentTimeMillis() - sent, got.size() - count + missing(got, count));
        }
        equal(missing(got, count), 0);
        equal(stored(name), (long) count);
        // Qpid JMS repeats only the send that it awaits. The others fail, whether they are stored or not.
        long confirmed = (long) count * each - refused.size();
        System.out.printf("# %d of %d asynchronous sends failed%n", refused.size(), count * each);
        if (stored(all) < confirmed || stored(all) > count * each)
            throw new AssertionError(stored(all) + " stored, " + confirmed + " confirmed");
    }

    /** Returns the number of messages that a topic has ever got. */
    private static long stored(String topic) throws Exception {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(topic);
        consumer.setNamesrvAddr(nameServer);
        consumer.start();
        try {
            long messages = 0;
            for (var queue : consumer.fetchMessageQueues(topic)) {
                messages += consumer.offsetForTimestamp(queue, System.currentTimeMillis() + 3_600_000);
            }
            return messages;
        } finally {
            consumer.shutdown();
        }
    }

    private interface Send {
        void send() throws Exception;
    }

    /** Only if it is named. RocketMQ's own client shows how much the cluster allows. */
    private static void speed(Connection connection) throws Exception {
        String name = name();
        String text = "x".repeat(256);
        Session session = connection.createSession();
        MessageProducer awaited = session.createProducer(session.createQueue(name));
        DefaultMQProducer rocketMq = new DefaultMQProducer("speed");
        rocketMq.setNamesrvAddr(nameServer);
        rocketMq.start();
        try (Connection fast = new JmsConnectionFactory(url + "?jms.forceAsyncSend=true").createConnection()) {
            Session sending = fast.createSession();
            MessageProducer asynchronous = sending.createProducer(sending.createQueue(name));
            for (int round = 0; round < 3; round++) {
                rate("RocketMQ, awaited", () -> rocketMq.send(
                    new org.apache.rocketmq.common.message.Message(name, text.getBytes("UTF-8")), 10_000));
                rate("JMS, awaited", () -> awaited.send(session.createTextMessage(text)));
                rate("JMS, asynchronous", () -> asynchronous.send(sending.createTextMessage(text)));
            }
        } finally {
            rocketMq.shutdown();
        }
        connection.start();
        MessageConsumer consumer = session.createConsumer(session.createQueue(name));
        rate("JMS, received", () -> consumer.receive(SOON));
    }

    /** Prints how many calls one thread makes in a second. */
    private static void rate(String what, Send call) throws Exception {
        long began = System.nanoTime();
        long end = began + 4_000_000_000L;
        int count = 0;
        for (; System.nanoTime() < end; count++) call.send();
        System.out.printf("# %s: %d/s%n", what, Math.round(count / ((System.nanoTime() - began) / 1e9)));
    }

    private static int missing(List<String> got, int count) {
        synchronized (got) {
            return count - new java.util.HashSet<>(got).size();
        }
    }
}
