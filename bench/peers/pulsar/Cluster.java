import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import org.apache.bookkeeper.conf.ServerConfiguration;
import org.apache.bookkeeper.mledger.LedgerOffloader;
import org.apache.pulsar.broker.PulsarService;
import org.apache.pulsar.broker.ServiceConfiguration;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.AuthenticationFactory;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.impl.auth.AuthenticationToken;
import org.apache.pulsar.common.naming.SystemTopicNames;
import org.apache.pulsar.common.partition.PartitionedTopicMetadata;
import org.apache.pulsar.common.policies.data.AuthAction;
import org.apache.pulsar.common.policies.data.ClusterData;
import org.apache.pulsar.common.policies.data.OffloadPoliciesImpl;
import org.apache.pulsar.common.policies.data.TenantInfo;
import org.apache.pulsar.metadata.bookkeeper.BKCluster;
import org.apache.pulsar.proxy.server.ProxyConfiguration;
import org.apache.pulsar.proxy.server.ProxyService;

/**
 * A bookie, a broker and a proxy in this process, on free ports of the loopback interface.
 *
 * Everybody may consume in the tenant "public". In the tenant "secure" only the role "reader" may, which a client
 * proves with a token or a certificate. Neither has any other permission. The proxy always needs a token.
 */
class Cluster {
    static final String LOOPBACK = "127.0.0.1";
    static final String NAME = "test";
    static final String METADATA = "memory:test";

    final Logins logins;
    final Offloader offloader;
    final PulsarService broker;
    final PulsarAdmin admin;
    final PulsarClient client;
    final ProxyService proxy;

    Cluster(Path folder) throws Exception {
        logins = new Logins(folder);
        offloader = new Offloader();
        startBookie(folder);
        broker = new PulsarService(brokerSettings()) {
            @Override
            public LedgerOffloader createManagedLedgerOffloader(OffloadPoliciesImpl policies) {
                return offloader.ledgers;
            }
        };
        broker.start();

        admin = broker.getAdminClient();
        admin.clusters().createCluster(NAME, ClusterData.builder().serviceUrl(broker.getWebServiceAddress()).build());
        for (String tenant : Set.of("public", "secure", "pulsar")) {
            admin.tenants().createTenant(tenant, TenantInfo.builder().allowedClusters(Set.of(NAME)).build());
        }
        createNamespace("public/default");
        createNamespace("secure/default");
        admin.namespaces().createNamespace("pulsar/system", 1);
        broker.getPulsarResources().getNamespaceResources().getPartitionedTopicResources()
            .createPartitionedTopic(SystemTopicNames.TRANSACTION_COORDINATOR_ASSIGN, new PartitionedTopicMetadata(1));

        client = PulsarClient.builder().serviceUrl(broker.getBrokerServiceUrl()).enableTransaction(true)
            .authentication(AuthenticationFactory.token(logins.token("admin", 0)))
            .startingBackoffInterval(10, TimeUnit.MILLISECONDS).build();
        proxy = startProxy();
    }

    Map<String, String> addresses() {
        return Map.of(
            "plain", broker.getBrokerServiceUrl(),
            "tls", broker.getBrokerServiceUrlTls(),
            "proxy", "pulsar://" + LOOPBACK + ":" + proxy.getListenPort().get(),
            "proxyTLS", "pulsar+ssl://" + LOOPBACK + ":" + proxy.getListenPortTls().get(),
            "admin", broker.getWebServiceAddress(),
            "ca", logins.file("ca.pem"),
            "cert", logins.file("reader.pem"),
            "key", logins.file("reader.key"));
    }

    Object createNamespace(String name) throws Exception {
        admin.namespaces().createNamespace(name, 1);
        admin.namespaces().grantPermissionOnNamespace(name, "reader", Set.of(AuthAction.consume));
        if (name.startsWith("public/")) {
            admin.namespaces().grantPermissionOnNamespace(name, "anonymous", Set.of(AuthAction.consume));
        }
        return null;
    }

    private static void startBookie(Path folder) throws Exception {
        ServerConfiguration settings = new ServerConfiguration();
        settings.setListeningInterface("lo");
        settings.setAdvertisedAddress(LOOPBACK);
        settings.setAllowLoopback(true);
        settings.setJournalSyncData(false);
        settings.setJournalFlushWhenQueueEmpty(true);
        settings.setProperty("journalPreAllocSizeMB", 1);
        settings.setServerNumIOThreads(1);
        settings.setNumAddWorkerThreads(0);
        settings.setNumReadWorkerThreads(1);
        settings.setNumHighPriorityWorkerThreads(1);
        settings.setDiskUsageThreshold(0.999f);
        settings.setDiskUsageWarnThreshold(0.99f);
        settings.setLedgerStorageClass("org.apache.bookkeeper.bookie.storage.ldb.DbLedgerStorage");
        settings.setProperty("dbStorage_writeCacheMaxSizeMb", 32);
        settings.setProperty("dbStorage_readAheadCacheMaxSizeMb", 32);
        settings.setProperty("dbStorage_rocksDB_blockCacheSize", 8 << 20);
        BKCluster.builder().baseServerConfiguration(settings).metadataServiceUri(METADATA).numBookies(1)
            .dataDir(folder.resolve("bookie").toString()).clearOldData(true).build();
    }

    private ServiceConfiguration brokerSettings() {
        ServiceConfiguration c = new ServiceConfiguration();
        c.setClusterName(NAME);
        c.setBindAddress(LOOPBACK);
        c.setAdvertisedAddress(LOOPBACK);
        c.setBrokerServicePort(Optional.of(0));
        c.setBrokerServicePortTls(Optional.of(0));
        c.setWebServicePort(Optional.of(0));
        c.setMetadataStoreUrl(METADATA);
        c.setConfigurationMetadataStoreUrl(METADATA);
        c.setMetadataStoreBatchingEnabled(false);
        c.setManagedLedgerDefaultEnsembleSize(1);
        c.setManagedLedgerDefaultWriteQuorum(1);
        c.setManagedLedgerDefaultAckQuorum(1);
        c.setManagedLedgerCacheSizeMB(32);
        c.setLoadBalancerEnabled(false);
        c.setTransactionCoordinatorEnabled(true);

        c.setNumIOThreads(2);
        c.setNumOrderedExecutorThreads(2);
        c.setNumExecutorThreadPoolSize(2);
        c.setNumWorkerThreadsForNonPersistentTopic(1);
        c.setManagedLedgerNumSchedulerThreads(2);
        c.setBookkeeperClientNumWorkerThreads(2);

        // Data goes away only when a test asks for it.
        c.setDefaultRetentionTimeInMinutes(-1);
        c.setDefaultRetentionSizeInMB(-1);
        c.setManagedLedgerDefaultMarkDeleteRateLimit(0); // a trim sees only the acknowledgements that are stored
        c.setBrokerDeleteInactiveTopicsEnabled(false);
        c.setPreciseTimeBasedBacklogQuotaCheck(true);

        c.setTlsCertificateFilePath(logins.file("server.pem"));
        c.setTlsKeyFilePath(logins.file("server.key"));
        c.setTlsTrustCertsFilePath(logins.file("ca.pem"));
        c.setAuthenticationEnabled(true);
        c.setAuthenticationProviders(Logins.PROVIDERS);
        c.setAuthenticationRefreshCheckSeconds(1);
        c.setAuthenticateOriginalAuthData(true);
        c.getProperties().setProperty("tokenSecretKey", logins.secretAddress());
        c.setAuthorizationEnabled(true);
        c.setAnonymousUserRole("anonymous");
        c.setSuperUserRoles(Set.of("admin", "proxy"));
        c.setProxyRoles(Set.of("proxy"));
        c.setBrokerClientAuthenticationPlugin(AuthenticationToken.class.getName());
        c.setBrokerClientAuthenticationParameters("token:" + logins.token("admin", 0));
        return c;
    }

    private ProxyService startProxy() throws Exception {
        ProxyConfiguration c = new ProxyConfiguration();
        c.setClusterName(NAME);
        c.setBindAddress(LOOPBACK);
        c.setAdvertisedAddress(LOOPBACK);
        c.setServicePort(Optional.of(0));
        c.setServicePortTls(Optional.of(0));
        c.setBrokerServiceURL(broker.getBrokerServiceUrl());
        c.setBrokerProxyAllowedIPAddresses(LOOPBACK);
        c.setBrokerProxyAllowedTargetPorts(broker.getBrokerListenPort().get().toString());
        c.setNumIOThreads(1);

        c.setTlsCertificateFilePath(logins.file("server.pem"));
        c.setTlsKeyFilePath(logins.file("server.key"));
        c.setTlsTrustCertsFilePath(logins.file("ca.pem"));
        c.setAuthenticationEnabled(true);
        c.setAuthenticationProviders(Logins.PROVIDERS);
        c.setAuthenticationRefreshCheckSeconds(1);
        c.setForwardAuthorizationCredentials(true);
        c.getProperties().setProperty("tokenSecretKey", logins.secretAddress());
        ProxyService service = new Proxy(c, logins.token("proxy", 0));
        service.start();
        return service;
    }
}
