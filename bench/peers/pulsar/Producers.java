import com.fasterxml.jackson.databind.JsonNode;
import io.netty.buffer.ByteBuf;
import io.netty.buffer.Unpooled;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.pulsar.broker.service.persistent.PersistentTopic;
import org.apache.pulsar.client.api.BatcherBuilder;
import org.apache.pulsar.client.api.CompressionType;
import org.apache.pulsar.client.api.MessageId;
import org.apache.pulsar.client.api.Producer;
import org.apache.pulsar.client.api.ProducerBuilder;
import org.apache.pulsar.client.api.Schema;
import org.apache.pulsar.client.api.TypedMessageBuilder;
import org.apache.pulsar.client.api.schema.KeyValueSchema;
import org.apache.pulsar.client.api.transaction.Transaction;
import org.apache.pulsar.client.impl.transaction.TransactionImpl;
import org.apache.pulsar.common.api.proto.MessageMetadata;
import org.apache.pulsar.common.protocol.Commands;
import org.apache.pulsar.common.schema.KeyValue;
import org.apache.pulsar.common.schema.KeyValueEncodingType;

/** The commands that write messages. */
class Producers {
    private final Cluster cluster;
    private final Map<String, Transaction> transactions = new ConcurrentHashMap<>();

    Producers(Cluster cluster) {
        this.cluster = cluster;
    }

    /** Sends messages with a new Java producer. A transaction begins with the first use of its name. */
    @SuppressWarnings("unchecked")
    Object produce(JsonNode request) throws Exception {
        Schema<Object> schema = (Schema<Object>) Schemas.of(request.path("schema"));
        int batch = request.path("batch").asInt();
        ProducerBuilder<Object> settings = cluster.client.newProducer(schema).topic(Topics.name(request).toString())
            .compressionType(CompressionType.valueOf(request.path("compression").asText("NONE"))).compressionMinMsgBodySize(0)
            .initialSequenceId(request.path("firstSequence").asLong() - 1).blockIfQueueFull(true).enableBatching(batch > 0);
        if (batch > 0) {
            settings.batchingMaxMessages(batch).batchingMaxBytes(1 << 20).batchingMaxPublishDelay(1, TimeUnit.MINUTES);
        }
        if (request.path("byKey").asBoolean()) {
            settings.batcherBuilder(BatcherBuilder.KEY_BASED);
        }
        if (request.has("chunkBytes")) {
            settings.enableChunking(true).chunkMaxMessageSize(request.get("chunkBytes").asInt());
        }
        if (request.has("producer")) {
            settings.producerName(request.get("producer").asText());
        }
        Transaction transaction = request.has("transaction") ? transaction(request.get("transaction").asText()) : null;
        if (transaction != null) {
            // Otherwise the producer adds messages to a batch only after it has done this, which can be after the flush.
            for (String partition : cluster.client.getPartitionsForTopic(Topics.name(request).toString(), false).get(1, TimeUnit.MINUTES)) {
                ((TransactionImpl) transaction).registerProducedTopic(partition).get(1, TimeUnit.MINUTES);
            }
        }

        try (Producer<Object> producer = settings.create()) {
            List<CompletableFuture<MessageId>> sent = new ArrayList<>();
            for (JsonNode message : request.path("messages")) {
                TypedMessageBuilder<Object> builder = transaction == null ? producer.newMessage() : producer.newMessage(transaction);
                setKeyAndValue(builder, schema, message);
                setMetadata(builder, message);
                sent.add(builder.sendAsync());
            }
            producer.flush();
            CompletableFuture.allOf(sent.toArray(CompletableFuture[]::new)).get(1, TimeUnit.MINUTES);
        }
        return null;
    }

    private Transaction transaction(String name) throws Exception {
        if (!transactions.containsKey(name)) {
            transactions.put(name, cluster.client.newTransaction().withTransactionTimeout(1, TimeUnit.DAYS).build().get(1, TimeUnit.MINUTES));
        }
        return transactions.get(name);
    }

    private static void setKeyAndValue(TypedMessageBuilder<Object> builder, Schema<?> schema, JsonNode message) throws IOException {
        byte[] key = message.path("key").binaryValue();
        byte[] value = message.path("value").binaryValue();
        if (schema instanceof KeyValueSchema<?, ?> pair) {
            boolean isNull = key == null && value == null && pair.getKeyValueEncodingType() == KeyValueEncodingType.INLINE;
            builder.value(isNull ? null : new KeyValue<>(key, value));
            return;
        }
        builder.value(value);
        if (key != null && message.path("binaryKey").asBoolean()) {
            builder.keyBytes(key);
        } else if (key != null) {
            builder.key(new String(key, StandardCharsets.UTF_8));
        }
    }

    private static void setMetadata(TypedMessageBuilder<Object> builder, JsonNode message) throws IOException {
        if (message.hasNonNull("orderingKey")) {
            builder.orderingKey(message.get("orderingKey").binaryValue());
        }
        if (message.has("eventTime")) {
            builder.eventTime(message.get("eventTime").asLong());
        }
        if (message.has("delaySeconds")) {
            builder.deliverAfter(message.get("delaySeconds").asLong(), TimeUnit.SECONDS);
        }
        message.path("properties").fields().forEachRemaining(p -> builder.property(p.getKey(), p.getValue().asText()));
    }

    /** Commits or aborts a transaction. The coordinator replies after the topics have written their markers. */
    Object endTransaction(JsonNode request) throws Exception {
        Transaction transaction = transactions.remove(request.get("transaction").asText());
        (request.path("commit").asBoolean() ? transaction.commit() : transaction.abort()).get(1, TimeUnit.MINUTES);
        return null;
    }

    /** Writes one of the equal chunks of a value. The Java producer cannot be stopped between two chunks. */
    Object chunk(JsonNode request) throws Exception {
        byte[] value = request.get("value").binaryValue();
        int index = request.path("index").asInt();
        int count = request.get("count").asInt();
        String producer = request.get("producer").asText();
        MessageMetadata metadata = new MessageMetadata().setProducerName(producer).setSequenceId(0).setUuid(producer + "-0")
            .setPublishTime(System.currentTimeMillis()).setPartitionKey(new String(request.get("key").binaryValue(), StandardCharsets.UTF_8))
            .setChunkId(index).setNumChunksFromMsg(count).setTotalChunkMsgSize(value.length).setUncompressedSize(value.length);
        int from = value.length * index / count;
        int to = value.length * (index + 1) / count;
        ByteBuf entry = Commands.serializeMetadataAndPayload(Commands.ChecksumType.Crc32c, metadata, Unpooled.wrappedBuffer(value, from, to - from));

        PersistentTopic topic = new Topics(cluster).load(request).get(0);
        CompletableFuture<Void> written = new CompletableFuture<>();
        topic.publishMessage(entry, (error, ledger, number) -> {
            if (error == null) {
                written.complete(null);
            } else {
                written.completeExceptionally(error);
            }
        });
        return written.get(1, TimeUnit.MINUTES);
    }
}
