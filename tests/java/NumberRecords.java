import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

/**
 * A Flink job that prints the committed records of a topic with a running number, which it keeps in its state. After the
 * record LAST it stops with a savepoint. Arguments: bootstrap address, topic, LAST, a directory for savepoints, and
 * optionally the savepoint to restore.
 */
public class NumberRecords extends RichMapFunction<String, String> {
    private static final CompletableFuture<Void> LAST_SEEN = new CompletableFuture<>();

    private final String last;

    NumberRecords(String last) {
        this.last = last;
    }

    public static void main(String[] args) throws Exception {
        Configuration configuration = new Configuration();
        configuration.setString("parallelism.default", "1");
        configuration.setString("rest.bind-address", "127.0.0.1");
        configuration.setString("jobmanager.bind-host", "127.0.0.1");
        if (args.length > 4) {
            configuration.setString("execution.state-recovery.path", args[4]);
        }
        KafkaSource<String> source = KafkaSource.<String>builder()
                .setBootstrapServers(args[0])
                .setTopics(args[1])
                .setProperty("isolation.level", "read_committed")
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        StreamExecutionEnvironment environment = StreamExecutionEnvironment.createLocalEnvironment(configuration);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "kafka").uid("source")
                .keyBy(value -> 0)
                .map(new NumberRecords(args[2])).uid("numbers")
                .sinkTo(new DiscardingSink<>());

        JobClient job = environment.executeAsync();
        CompletableFuture.anyOf(LAST_SEEN, job.getJobExecutionResult()).get();
        System.out.println("savepoint: " + job.stopWithSavepoint(false, args[3], SavepointFormatType.CANONICAL).get());
        System.exit(0);
    }

    @Override
    public String map(String value) throws Exception {
        var count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Long.class));
        long number = count.value() == null ? 0 : count.value();
        count.update(number + 1);
        System.out.println("record: " + number + " " + value);
        if (value.equals(last)) {
            LAST_SEEN.complete(null);
        }
        return value;
    }
}
