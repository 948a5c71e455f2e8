import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.io.OutputStream;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Executors;
import org.apache.commons.io.FileUtils;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.core.config.Configurator;

/**
 * Runs a Pulsar cluster for tests until the standard input ends. The argument is the control port, or 0 for a free one.
 * When the cluster is ready, a line "control ADDRESS" is printed.
 *
 * A command is a POST to /NAME with a JSON object. The reply is JSON, or the text of an exception with status 500.
 * Bytes are base64 in both directions. README.md lists the commands.
 */
public class Main {
    interface Command {
        Object run(JsonNode request) throws Exception;
    }

    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] args) throws IOException {
        Path folder = Files.createTempDirectory("ledgerfold-pulsar-");
        System.setProperty("java.io.tmpdir", folder.toString());
        System.setProperty("sun.net.httpserver.nodelay", "true");
        Configurator.setRootLevel(Level.toLevel(System.getProperty("log"), Level.WARN));
        new Thread(() -> {
            try {
                System.out.println("control " + serve(new Cluster(folder), Integer.parseInt(args[0])));
            } catch (Throwable e) {
                e.printStackTrace();
                end(folder, 1);
            }
        }).start();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> end(folder, 1)));
        System.in.transferTo(OutputStream.nullOutputStream());
        end(folder, 0);
    }

    /** Halts, because an orderly shutdown takes seconds and nothing needs to be kept. */
    static void end(Path folder, int status) {
        FileUtils.deleteQuietly(folder.toFile());
        Runtime.getRuntime().halt(status);
    }

    static String serve(Cluster cluster, int port) throws IOException {
        Topics topics = new Topics(cluster);
        Producers producers = new Producers(cluster);
        Readers readers = new Readers(cluster);
        Map<String, Command> commands = new HashMap<>();
        commands.put("addresses", request -> cluster.addresses());
        commands.put("token", request -> cluster.logins.token(request.path("role").asText("reader"), request.path("seconds").asInt()));
        commands.put("namespace", request -> cluster.createNamespace(request.get("namespace").asText()));
        commands.put("topics", topics::list);
        commands.put("create", topics::create);
        commands.put("grow", topics::grow);
        commands.put("delete", topics::delete);
        commands.put("unload", topics::unload);
        commands.put("compact", topics::compact);
        commands.put("roll", topics::roll);
        commands.put("trim", topics::trim);
        commands.put("expire", topics::expire);
        commands.put("quota", topics::quota);
        commands.put("offload", topics::offload);
        commands.put("state", topics::state);
        commands.put("produce", producers::produce);
        commands.put("end", producers::endTransaction);
        commands.put("chunk", producers::chunk);
        commands.put("read", readers::read);
        commands.put("count", readers::count);

        HttpServer server = HttpServer.create(new InetSocketAddress(Cluster.LOOPBACK, port), 0);
        commands.forEach((name, command) -> server.createContext("/" + name, exchange -> answer(exchange, command)));
        server.setExecutor(Executors.newCachedThreadPool());
        server.start();
        return Cluster.LOOPBACK + ":" + server.getAddress().getPort();
    }

    static void answer(HttpExchange exchange, Command command) throws IOException {
        int status = 200;
        byte[] reply;
        try {
            reply = JSON.writeValueAsBytes(command.run(JSON.readTree(exchange.getRequestBody())));
        } catch (Throwable e) {
            e.printStackTrace();
            status = 500;
            reply = e.toString().getBytes(StandardCharsets.UTF_8);
        }
        exchange.sendResponseHeaders(status, reply.length);
        exchange.getResponseBody().write(reply);
        exchange.close();
    }
}
