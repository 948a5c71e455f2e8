import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.FileReader;
import java.util.ArrayList;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs a connector in Debezium's embedded engine, and sends its events to Kafka as Kafka Connect does. The arguments are
 * the brokers and a file of properties. It ends with its standard input.
 */
public class Relay {
  public static void main(String[] args) throws Exception {
    var settings = new Properties();
    try (var file = new FileReader(args[1])) {
      settings.load(file);
    }
    settings.put("offset.storage", "org.apache.kafka.connect.storage.MemoryOffsetBackingStore");
    var producerSettings = Map.<String, Object>of(
        "bootstrap.servers", args[0],
        // By default a producer notices new partitions after five minutes.
        "metadata.max.age.ms", 500,
        // A new partition can refuse the first batch and accept the second. It then refuses the first for good (KAFKA-15591).
        "max.in.flight.requests.per.connection", 1);
    var producer = new KafkaProducer<>(producerSettings, new StringSerializer(), new StringSerializer());
    DebeziumEngine.ChangeConsumer<ChangeEvent<String, String>> send = (events, committer) -> {
      var sent = new ArrayList<Future<?>>();
      for (var event : events) {
        sent.add(producer.send(new ProducerRecord<>(event.destination(), event.key(), event.value())));
      }
      for (int i = 0; i < sent.size(); i++) {
        try {
          sent.get(i).get();
        } catch (ExecutionException e) {
          throw new IllegalStateException(e);
        }
        committer.markProcessed(events.get(i));
      }
      committer.markBatchFinished();
    };
    DebeziumEngine.CompletionCallback ended = (success, message, error) -> {
      new Exception(message, error).printStackTrace();
      Runtime.getRuntime().halt(1);
    };
    new Thread(DebeziumEngine.create(Json.class).using(settings).using(ended).notifying(send).build()).start();
    System.in.readAllBytes();
    Runtime.getRuntime().halt(0);
  }
}
