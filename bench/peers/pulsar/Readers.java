import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.pulsar.client.api.Message;
import org.apache.pulsar.client.api.MessageId;
import org.apache.pulsar.client.api.MessageIdAdv;
import org.apache.pulsar.client.api.Reader;
import org.apache.pulsar.client.api.ReaderBuilder;

/** The commands that read a topic from its start with the Java reader. */
class Readers {
    private final Cluster cluster;

    Readers(Cluster cluster) {
        this.cluster = cluster;
    }

    /** Returns all messages. It also ends after a silence, because the last id can name a message that never arrives. */
    Object read(JsonNode request) throws Exception {
        List<Object> messages = new ArrayList<>();
        try (Reader<byte[]> reader = open(request).create()) {
            while (reader.hasMessageAvailable()) {
                Message<byte[]> message = reader.readNext(5, TimeUnit.SECONDS);
                if (message == null) {
                    break;
                }
                messages.add(fields(message));
            }
        }
        return messages;
    }

    /** Reads a number of messages and does nothing with them. Returns the bytes of their values. */
    Object count(JsonNode request) throws Exception {
        long bytes = 0;
        try (Reader<byte[]> reader = open(request).receiverQueueSize(10_000).create()) {
            for (long left = request.get("messages").asLong(); left > 0; left--) {
                bytes += reader.readNext(1, TimeUnit.MINUTES).size();
            }
        }
        return bytes;
    }

    private ReaderBuilder<byte[]> open(JsonNode request) {
        return cluster.client.newReader().topic(Topics.name(request).toString()).startMessageId(MessageId.earliest)
            .readCompacted(request.path("compacted").asBoolean());
    }

    private static Object fields(Message<byte[]> message) {
        MessageIdAdv id = (MessageIdAdv) message.getMessageId();
        Map<String, Object> fields = new HashMap<>();
        fields.put("partition", id.getPartitionIndex());
        fields.put("ledger", id.getLedgerId());
        fields.put("entry", id.getEntryId());
        fields.put("batchIndex", id.getBatchIndex());
        fields.put("batchSize", id.getBatchSize());
        fields.put("key", message.hasKey() ? message.getKeyBytes() : null);
        fields.put("binaryKey", message.hasBase64EncodedKey());
        fields.put("value", message.getData());
        fields.put("orderingKey", message.hasOrderingKey() ? message.getOrderingKey() : null);
        fields.put("properties", message.getProperties());
        fields.put("eventTime", message.getEventTime());
        fields.put("publishTime", message.getPublishTime());
        fields.put("producer", message.getProducerName());
        fields.put("sequence", message.getSequenceId());
        fields.put("schemaVersion", message.getSchemaVersion());
        return fields;
    }
}
