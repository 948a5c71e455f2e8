import java.io.InputStream;
import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.bookkeeper.common.util.OrderedScheduler;
import org.apache.bookkeeper.mledger.LedgerOffloaderStats;
import org.apache.bookkeeper.mledger.offload.jcloud.impl.BlobStoreManagedLedgerOffloader;
import org.apache.bookkeeper.mledger.offload.jcloud.impl.OffsetsCache;
import org.apache.bookkeeper.mledger.offload.jcloud.provider.TieredStorageConfiguration;
import org.jclouds.blobstore.BlobStore;

/** Pulsar's offloader for object stores, with the provider "transient", which keeps the objects in memory. */
class Offloader {
    private static final String BUCKET = "offloaded";

    final BlobStoreManagedLedgerOffloader ledgers;

    Offloader() throws Exception {
        var settings = new HashMap<>(Map.of("managedLedgerOffloadDriver", "transient", "managedLedgerOffloadBucket", BUCKET));
        OrderedScheduler writes = OrderedScheduler.newSchedulerBuilder().numThreads(1).name("offload").build();
        OrderedScheduler reads = OrderedScheduler.newSchedulerBuilder().numThreads(1).name("read-offloaded").build();
        ledgers = BlobStoreManagedLedgerOffloader.create(TieredStorageConfiguration.create(settings), Map.of(), writes, reads,
            LedgerOffloaderStats.create(false, false, null, 0), new OffsetsCache());
    }

    /** Copies the two objects of an offloaded ledger into a folder, under their names in the bucket. */
    void copy(UUID offload, long ledger, Path folder) throws Exception {
        Field stores = BlobStoreManagedLedgerOffloader.class.getDeclaredField("blobStores");
        stores.setAccessible(true);
        BlobStore store = (BlobStore) ((Map<?, ?>) stores.get(ledgers)).values().iterator().next();
        String entries = offload + "-ledger-" + ledger;
        for (String name : List.of(entries, entries + "-index")) {
            try (InputStream object = store.getBlob(BUCKET, name).getPayload().openStream()) {
                Files.copy(object, folder.resolve(name), StandardCopyOption.REPLACE_EXISTING);
            }
        }
    }
}
