import io.netty.resolver.AddressResolver;
import io.netty.resolver.DefaultNameResolver;
import io.netty.resolver.InetSocketAddressResolver;
import io.netty.resolver.dns.DnsAddressResolverGroup;
import io.netty.resolver.dns.DnsNameResolverBuilder;
import io.netty.util.concurrent.EventExecutor;
import java.net.InetSocketAddress;
import java.util.function.Supplier;
import org.apache.pulsar.broker.authentication.AuthenticationService;
import org.apache.pulsar.client.api.AuthenticationFactory;
import org.apache.pulsar.common.configuration.PulsarConfigurationLoader;
import org.apache.pulsar.proxy.server.ProxyConfiguration;
import org.apache.pulsar.proxy.server.ProxyService;

/**
 * Pulsar's proxy, fitted to the newer client library of the broker. The proxy gives that library a resolver of addresses
 * where it expects a supplier of one, so the resolvers here are both.
 */
class Proxy extends ProxyService {
    private final DnsAddressResolverGroup resolvers = new DnsAddressResolverGroup(new DnsNameResolverBuilder()) {
        @Override
        public AddressResolver<InetSocketAddress> getResolver(EventExecutor executor) {
            return new Resolver(executor);
        }
    };

    Proxy(ProxyConfiguration settings, String token) throws Exception {
        super(settings, new AuthenticationService(PulsarConfigurationLoader.convertFrom(settings)), AuthenticationFactory.token(token));
    }

    @Override
    public DnsAddressResolverGroup getDnsAddressResolverGroup() {
        return resolvers;
    }

    private static class Resolver extends InetSocketAddressResolver implements Supplier<Resolver> {
        Resolver(EventExecutor executor) {
            super(executor, new DefaultNameResolver(executor));
        }

        @Override
        public Resolver get() {
            return this;
        }
    }
}
