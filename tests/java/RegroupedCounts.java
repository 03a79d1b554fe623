import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/**
 * Counts the records of NAME-input by value, exactly once, and writes the counts to NAME-counts. Arguments: bootstrap
 * address, NAME, state directory, application id. Ends on SIGTERM.
 */
public class RegroupedCounts {
    public static void main(String[] args) {
        String name = args[1];
        Properties properties = new Properties();
        properties.put("bootstrap.servers", args[0]);
        properties.put("state.dir", args[2]);
        properties.put("application.id", args[3]);
        properties.put("processing.guarantee", "exactly_once_v2");
        properties.put("default.key.serde", Serdes.StringSerde.class);
        properties.put("default.value.serde", Serdes.StringSerde.class);
        properties.put("session.timeout.ms", "6000");
        properties.put("heartbeat.interval.ms", "1000");
        // A busy machine can exceed the default of 10 s.
        properties.put("transaction.timeout.ms", "60000");

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(name + "-input")
                .groupBy((key, value) -> value)
                .count()
                .toStream()
                .mapValues(count -> count.toString())
                .to(name + "-counts");

        KafkaStreams streams = new KafkaStreams(builder.build(), properties);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
