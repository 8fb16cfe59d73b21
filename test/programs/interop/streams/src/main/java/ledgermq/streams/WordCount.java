package ledgermq.streams;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Properties;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.streams.core.RocketMQStream;
import org.apache.rocketmq.streams.core.rstream.StreamBuilder;
import org.apache.rocketmq.streams.core.util.Pair;

/** Counts the words of the messages in a topic and prints each new count, until it is stopped. */
public final class WordCount {
    private WordCount() {}

    /** Takes the name servers and the topic. */
    public static void main(String[] args) {
        StreamBuilder words = new StreamBuilder("wordCount");
        words.source(args[1], body -> new Pair<>(null, new String(body, StandardCharsets.UTF_8)))
            .flatMap(line -> List.of(line.toLowerCase().split("\\W+")))
            .keyBy(word -> word)
            .count()
            .toRStream()
            .print();
        Properties settings = new Properties();
        settings.put(MixAll.NAMESRV_ADDR_PROPERTY, args[0]);
        RocketMQStream stream = new RocketMQStream(words.build(), settings);
        Runtime.getRuntime().addShutdownHook(new Thread(stream::stop));
        stream.start();
    }
}
