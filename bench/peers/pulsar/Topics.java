import com.fasterxml.jackson.databind.JsonNode;
import java.nio.channels.ClosedChannelException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.bookkeeper.mledger.ManagedCursor;
import org.apache.bookkeeper.mledger.ManagedLedgerConfig;
import org.apache.bookkeeper.mledger.Position;
import org.apache.bookkeeper.mledger.PositionFactory;
import org.apache.bookkeeper.mledger.impl.ManagedLedgerImpl;
import org.apache.pulsar.broker.service.persistent.PersistentTopic;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.common.naming.TopicName;
import org.apache.pulsar.common.policies.data.BacklogQuota;

/** The commands that administer topics. Each returns when its effect is complete, and applies to all partitions. */
class Topics {
    private final Cluster cluster;
    private final PulsarAdmin admin;

    Topics(Cluster cluster) {
        this.cluster = cluster;
        this.admin = cluster.admin;
    }

    static TopicName name(JsonNode request) {
        return TopicName.get(request.get("topic").asText());
    }

    /** Lists the topics and partitions that have a log, and the names of partitioned topics. */
    Object list(JsonNode request) throws Exception {
        String namespace = request.get("namespace").asText();
        List<String> all = new ArrayList<>(admin.topics().getList(namespace));
        all.addAll(admin.topics().getPartitionedTopicList(namespace));
        all.sort(null);
        return all;
    }

    Object create(JsonNode request) throws Exception {
        int partitions = request.path("partitions").asInt();
        if (partitions == 0) {
            admin.topics().createNonPartitionedTopic(name(request).toString());
        } else {
            admin.topics().createPartitionedTopic(name(request).toString(), partitions);
        }
        return null;
    }

    Object grow(JsonNode request) throws Exception {
        admin.topics().updatePartitionedTopic(name(request).toString(), request.get("partitions").asInt());
        return null;
    }

    Object delete(JsonNode request) throws Exception {
        if (partitionCount(name(request)) == 0) {
            admin.topics().delete(name(request).toString(), true);
        } else {
            admin.topics().deletePartitionedTopic(name(request).toString(), true);
        }
        return null;
    }

    Object unload(JsonNode request) throws Exception {
        admin.topics().unload(name(request).toString());
        return null;
    }

    Object compact(JsonNode request) throws Exception {
        for (PersistentTopic topic : load(request)) {
            await("a compaction", () -> tryCompact(topic));
        }
        return null;
    }

    /** Returns false if the compactor has lost its connection to the broker. A broker would try again at its next interval. */
    private static boolean tryCompact(PersistentTopic topic) throws Exception {
        try {
            topic.getTopicCompactionService().compact().get(1, TimeUnit.MINUTES);
            return true;
        } catch (ExecutionException e) {
            if (e.getCause() instanceof ClosedChannelException) {
                return false;
            }
            throw e;
        }
    }

    /** Closes the current ledger unless it is empty. Unlike an unload, this leaves consumers connected. */
    Object roll(JsonNode request) throws Exception {
        for (PersistentTopic topic : load(request)) {
            ManagedLedgerImpl log = log(topic);
            if (log.getCurrentLedgerEntries() == 0) {
                continue;
            }
            long current = log.getLedgersInfo().lastKey();
            ManagedLedgerConfig settings = log.getConfig();
            int entries = settings.getMaxEntriesPerLedger();
            settings.setMinimumRolloverTime(0, TimeUnit.MILLISECONDS);
            settings.setMaxEntriesPerLedger(1);
            await("a new ledger", () -> {
                log.rollCurrentLedgerIfFull();
                return log.getLedgersInfo().lastKey() > current && log.getState() == ManagedLedgerImpl.State.LedgerOpened;
            });
            settings.setMaxEntriesPerLedger(entries);
        }
        return null;
    }

    /** Rolls, and then deletes the ledgers that no subscription needs, as a broker without retention does. */
    Object trim(JsonNode request) throws Exception {
        roll(request);
        for (PersistentTopic topic : load(request)) {
            ManagedLedgerImpl log = log(topic);
            ManagedLedgerConfig settings = log.getConfig();
            settings.setRetentionTime(0, TimeUnit.SECONDS);
            settings.setRetentionSizeInMB(0);
            // A trim sees an acknowledgement only when that is stored, and spares the ledgers of readers that are closing.
            await("the trim", () -> {
                CompletableFuture<Void> trimmed = new CompletableFuture<>();
                log.trimConsumedLedgersInBackground(trimmed);
                trimmed.get(1, TimeUnit.MINUTES);
                return isFirstLedgerNeeded(log);
            });
            settings.setRetentionTime(-1, TimeUnit.SECONDS);
            settings.setRetentionSizeInMB(-1);
        }
        return null;
    }

    private static boolean isFirstLedgerNeeded(ManagedLedgerImpl log) {
        var first = log.getLedgersInfo().firstEntry().getValue();
        Position end = PositionFactory.create(first.getLedgerId(), first.getEntries() - 1);
        for (ManagedCursor cursor : log.getCursors()) {
            if (cursor.isDurable() && cursor.getMarkDeletedPosition().compareTo(end) < 0) {
                return true;
            }
        }
        return log.getLedgersInfo().size() == 1;
    }

    /** Moves the durable subscriptions past some entries, or past all, as a TTL or an evicting backlog quota does. */
    Object expire(JsonNode request) throws Exception {
        int entries = request.path("entries").asInt();
        for (PersistentTopic topic : load(request)) {
            for (var subscription : topic.getSubscriptions().values()) {
                if (subscription.getCursor().isDurable() && !subscription.getName().equals("__compaction")) {
                    (entries == 0 ? subscription.clearBacklog() : subscription.skipMessages(entries)).get(1, TimeUnit.MINUTES);
                }
            }
        }
        return null;
    }

    /** Makes a namespace refuse producers while a backlog is older than some seconds, and returns whether the topic refuses them now. */
    Object quota(JsonNode request) throws Exception {
        BacklogQuota quota = BacklogQuota.builder().limitTime(request.get("seconds").asInt())
            .retentionPolicy(BacklogQuota.RetentionPolicy.producer_exception).build();
        admin.namespaces().setBacklogQuota(name(request).getNamespace(), quota, BacklogQuota.BacklogQuotaType.message_age);
        boolean isBlocked = false;
        for (PersistentTopic topic : load(request)) {
            await("the quota", () -> topic.getBacklogQuota(BacklogQuota.BacklogQuotaType.message_age).getLimitTime() == quota.getLimitTime());
            topic.updateOldPositionInfo().get(1, TimeUnit.MINUTES);
            // The broker makes this check for each new producer. The Java producer would try again for a minute.
            isBlocked |= topic.checkBacklogQuotaExceeded("new", BacklogQuota.BacklogQuotaType.message_age)
                .handle((nothing, refusal) -> refusal != null).get(1, TimeUnit.MINUTES);
        }
        return isBlocked;
    }

    /** Rolls, offloads all closed ledgers, and copies their objects into a folder. */
    Object offload(JsonNode request) throws Exception {
        roll(request);
        for (PersistentTopic topic : load(request)) {
            ManagedLedgerImpl log = log(topic);
            log.offloadPrefix(PositionFactory.create(log.getLedgersInfo().lastKey(), 0));
            for (var ledger : log.getLedgersInfoAsList()) {
                var offload = ledger.getOffloadContext();
                if (offload.hasUidMsb()) {
                    UUID id = new UUID(offload.getUidMsb(), offload.getUidLsb());
                    cluster.offloader.copy(id, ledger.getLedgerId(), Path.of(request.get("folder").asText()));
                }
            }
        }
        return null;
    }

    /** Returns the ledgers, the last entry, the durable cursors and the number of consumers of each partition. */
    Object state(JsonNode request) throws Exception {
        List<Object> partitions = new ArrayList<>();
        for (PersistentTopic topic : load(request)) {
            ManagedLedgerImpl log = log(topic);
            Map<String, Object> cursors = new TreeMap<>();
            for (ManagedCursor cursor : log.getCursors()) {
                if (cursor.isDurable()) {
                    cursors.put(cursor.getName(), position(cursor.getMarkDeletedPosition()));
                }
            }
            partitions.add(Map.of("ledgers", log.getLedgersInfo().keySet(), "last", position(log.getLastConfirmedEntry()),
                "cursors", cursors, "consumers", topic.getNumberOfConsumers()));
        }
        return partitions;
    }

    static Object position(Position p) {
        return Map.of("ledger", p.getLedgerId(), "entry", p.getEntryId());
    }

    /** Returns the partitions of a topic, or the topic itself if it has none. A missing topic is an error. */
    List<PersistentTopic> load(JsonNode request) throws Exception {
        TopicName name = name(request);
        int count = partitionCount(name);
        List<PersistentTopic> topics = new ArrayList<>();
        for (int i = 0; i < Math.max(count, 1); i++) {
            String partition = (count == 0 ? name : name.getPartition(i)).toString();
            topics.add((PersistentTopic) cluster.broker.getBrokerService().getTopicIfExists(partition).get(1, TimeUnit.MINUTES).orElseThrow());
        }
        return topics;
    }

    private int partitionCount(TopicName name) throws Exception {
        return cluster.broker.getBrokerService().fetchPartitionedTopicMetadataAsync(name).get(1, TimeUnit.MINUTES).partitions;
    }

    static ManagedLedgerImpl log(PersistentTopic topic) {
        return (ManagedLedgerImpl) topic.getManagedLedger();
    }

    static void await(String what, Callable<Boolean> isDone) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.MINUTES.toNanos(1);
        while (!isDone.call()) {
            if (System.nanoTime() > deadline) {
                throw new TimeoutException("wait for " + what);
            }
            Thread.sleep(2);
        }
    }
}
