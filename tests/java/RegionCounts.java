import java.io.IOException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Joins orders with customers, whose values begin with a region, and writes the count of each region to totals. The
 * argument is a file with the properties. Ends on SIGTERM.
 */
public class RegionCounts {
    public static void main(String[] args) throws IOException {
        StreamsBuilder builder = new StreamsBuilder();
        KTable<String, String> customers =
                builder.table("customers", Consumed.with(Serdes.String(), Serdes.String()), Materialized.as("known"));
        builder.stream("orders", Consumed.with(Serdes.String(), Serdes.ByteArray()))
                .join(customers, (order, customer) -> customer.split(" ")[0])
                .groupBy((customer, region) -> region, Grouped.with("region", Serdes.String(), Serdes.String()))
                .count(Materialized.as("sum"))
                .toStream()
                .mapValues(count -> count.toString())
                .to("totals", Produced.with(Serdes.String(), Serdes.String()));

        KafkaStreams streams = new KafkaStreams(builder.build(), Utils.loadProps(args[0]));
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
