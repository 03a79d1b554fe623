import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.EmitStrategy;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;

/**
 * Counts the records of NAME-input by key and second, and emits each window once, when it has closed. It does that in
 * both ways that Kafka Streams has. Arguments: bootstrap address, NAME, state directory. Ends on SIGTERM.
 */
public class WindowCounts {
    public static void main(String[] args) {
        String name = args[1];
        Properties properties = new Properties();
        properties.put("bootstrap.servers", args[0]);
        properties.put("application.id", name);
        properties.put("state.dir", args[2]);
        properties.put("default.key.serde", Serdes.StringSerde.class);
        properties.put("default.value.serde", Serdes.StringSerde.class);
        properties.put("commit.interval.ms", "100");
        properties.put("session.timeout.ms", "6000");
        properties.put("heartbeat.interval.ms", "1000");
        // With a cache, the first emission walks through all segments since 1970.
        properties.put("statestore.cache.max.bytes", "0");
        // Otherwise, closed windows are emitted only once a second.
        properties.put("__emit.interval.ms.kstreams.windowed.aggregation__", "0");

        StreamsBuilder builder = new StreamsBuilder();
        KGroupedStream<String, String> input = builder.<String, String>stream(name + "-input").groupByKey();
        TimeWindows seconds = TimeWindows.ofSizeWithNoGrace(Duration.ofSeconds(1));
        write(input.windowedBy(seconds).emitStrategy(EmitStrategy.onWindowClose()).count(), name + "-closed");
        write(
                input.windowedBy(seconds).count(Materialized.with(Serdes.String(), Serdes.Long()))
                        .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded())),
                name + "-suppressed");

        KafkaStreams streams = new KafkaStreams(builder.build(), properties);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static void write(KTable<Windowed<String>, Long> counts, String topic) {
        counts.toStream()
                .map((window, count) -> KeyValue.pair(window.key() + " " + window.window().start(), count.toString()))
                .to(topic);
    }
}
