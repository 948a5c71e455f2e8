import java.math.BigInteger;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.time.Duration;
import java.time.Instant;
import java.util.Base64;
import java.util.Date;
import java.util.Optional;
import java.util.Set;
import javax.crypto.SecretKey;
import javax.crypto.KeyGenerator;
import org.apache.pulsar.broker.authentication.AuthenticationProviderTls;
import org.apache.pulsar.broker.authentication.AuthenticationProviderToken;
import org.apache.pulsar.broker.authentication.utils.AuthTokenUtils;
import org.bouncycastle.asn1.x500.X500Name;
import org.bouncycastle.asn1.x509.BasicConstraints;
import org.bouncycastle.asn1.x509.Extension;
import org.bouncycastle.asn1.x509.GeneralName;
import org.bouncycastle.asn1.x509.GeneralNames;
import org.bouncycastle.cert.jcajce.JcaX509v3CertificateBuilder;
import org.bouncycastle.operator.jcajce.JcaContentSignerBuilder;

/** The secret for tokens, and certificates of an authority, the servers and the role "reader". All are new at each start. */
class Logins {
    static final Set<String> PROVIDERS = Set.of(AuthenticationProviderToken.class.getName(), AuthenticationProviderTls.class.getName());

    private final Path folder;
    private final SecretKey secret = KeyGenerator.getInstance("HmacSHA256").generateKey();
    private final KeyPair authority = newKeys();
    private long serial;

    Logins(Path folder) throws Exception {
        this.folder = folder;
        certify("ca", authority);
        certify("server", newKeys());
        certify("reader", newKeys());
    }

    String file(String name) {
        return folder.resolve(name).toString();
    }

    String secretAddress() {
        return "data:;base64," + Base64.getEncoder().encodeToString(secret.getEncoded());
    }

    /** Returns a token that expires after some seconds, or never if they are 0. */
    String token(String role, int seconds) {
        Optional<Date> expiry = seconds == 0 ? Optional.empty() : Optional.of(Date.from(Instant.now().plusSeconds(seconds)));
        return AuthTokenUtils.createToken(secret, role, expiry);
    }

    private static KeyPair newKeys() throws Exception {
        return KeyPairGenerator.getInstance("EC").generateKeyPair();
    }

    /** Writes NAME.pem and NAME.key. Pulsar takes the common name of a client for its role. */
    private void certify(String name, KeyPair keys) throws Exception {
        Instant now = Instant.now();
        serial++;
        var certificate = new JcaX509v3CertificateBuilder(new X500Name("CN=ca"), BigInteger.valueOf(serial),
            Date.from(now.minus(Duration.ofDays(1))), Date.from(now.plus(Duration.ofDays(30))), new X500Name("CN=" + name), keys.getPublic());
        certificate.addExtension(Extension.basicConstraints, true, new BasicConstraints(keys == authority));
        certificate.addExtension(Extension.subjectAlternativeName, false, new GeneralNames(new GeneralName(GeneralName.iPAddress, Cluster.LOOPBACK)));
        byte[] signed = certificate.build(new JcaContentSignerBuilder("SHA256withECDSA").build(authority.getPrivate())).getEncoded();
        writePem(name + ".pem", "CERTIFICATE", signed);
        writePem(name + ".key", "PRIVATE KEY", keys.getPrivate().getEncoded());
    }

    private void writePem(String name, String label, byte[] content) throws Exception {
        String lines = Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(content);
        Files.writeString(folder.resolve(name), "-----BEGIN " + label + "-----\n" + lines + "\n-----END " + label + "-----\n");
    }
}
