import java.io.File;
import java.nio.charset.StandardCharsets;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.restartstrategy.RestartStrategies;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.rocketmq.source.RocketMQSource;
import org.apache.flink.connector.rocketmq.source.enumerator.offset.OffsetsSelector;
import org.apache.flink.connector.rocketmq.source.reader.MessageView;
import org.apache.flink.connector.rocketmq.source.reader.deserializer.RocketMQDeserializationSchema;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.SinkFunction;
import org.apache.flink.util.Collector;

/** A job of Flink's connector. Its commands and output are described in ../jobs.ts. */
public class FlinkJob {
    public static void main(String[] args) throws Exception {
        java.util.Scanner commands = new java.util.Scanner(System.in);
        java.util.Map<String, String> savepoints = new java.util.HashMap<>();
        java.util.Map<String, JobClient> jobs = new java.util.HashMap<>();
        while (commands.hasNextLine()) {
            String line = commands.nextLine();
            String[] words = line.split(" ");
            String name = words[1];
            if (words[0].equals("start")) jobs.put(name, start(args[0], name, words[2], savepoints.get(name)));
            else {
                JobClient job = jobs.remove(name);
                String folder = new File(args[1], name).toURI().toString();
                savepoints.put(name, savepoint(job, folder));
                job.cancel().get();
            }
            System.out.println("done " + line);
        }
        System.exit(0);
    }

    /** Flink rejects a savepoint until all tasks of a new job are running. */
    static String savepoint(JobClient job, String folder) throws Exception {
        for (;;) {
            try {
                return job.triggerSavepoint(folder, SavepointFormatType.CANONICAL).get();
            } catch (java.util.concurrent.ExecutionException error) {
                if (job.getJobStatus().get().isTerminalState()) throw error;
                Thread.sleep(500);
            }
        }
    }

    static JobClient start(String nameServer, String name, String topic, String savepoint) throws Exception {
        Configuration settings = new Configuration();
        settings.setString("rest.bind-port", "0");
        if (savepoint != null) settings.setString("execution.savepoint.path", savepoint);
        StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(1, settings);
        flink.enableCheckpointing(2000);
        // A job that has to restart has failed the scenario.
        flink.setRestartStrategy(RestartStrategies.noRestart());
        RocketMQSource<String> source = RocketMQSource.<String>builder()
                .setEndpoints(nameServer)
                .setGroupId("flink-" + name)
                .setTopics(topic)
                .setMinOffsets(OffsetsSelector.earliest())
                .setDeserializer(new Bodies())
                .build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), topic).uid("source").addSink(new Print(name));
        return flink.executeAsync(name);
    }

    static class Bodies implements RocketMQDeserializationSchema<String> {
        public void deserialize(MessageView message, Collector<String> out) {
            out.collect(new String(message.getBody(), StandardCharsets.UTF_8));
        }

        public TypeInformation<String> getProducedType() {
            return Types.STRING;
        }
    }

    static class Print implements SinkFunction<String> {
        final String name;

        Print(String name) {
            this.name = name;
        }

        public void invoke(String body, Context context) {
            System.out.println("got " + name + " " + body);
        }
    }
}
