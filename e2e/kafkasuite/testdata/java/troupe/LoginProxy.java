package troupe;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import org.apache.kafka.common.utils.Utils;

/**
 * Emulates a principal builder that assigns a fixed user to a plaintext listener. It authenticates each connection as
 * that user and then copies bytes unchanged.
 */
final class LoginProxy {
    private final ServerSocket listener;

    LoginProxy(int port, int nodePort, String user) throws IOException {
        listener = new ServerSocket(port, 0, InetAddress.getByName(Wire.HOST));
        spawn(() -> {
            while (true) {
                var client = listener.accept();
                spawn(() -> serve(client, nodePort, user));
            }
        });
    }

    /** Stops accepting connections. Existing connections end when the node exits. */
    void close() { Utils.closeQuietly(listener, "proxy listener"); }

    private static long serve(Socket client, int nodePort, String user) throws IOException {
        try (client; var node = Wire.login(nodePort, user)) {
            client.setTcpNoDelay(true);
            node.setSoTimeout(0);
            spawn(() -> {
                try (node) {
                    return client.getInputStream().transferTo(node.getOutputStream());
                }
            });
            return node.getInputStream().transferTo(client.getOutputStream());
        }
    }

    /** Runs a task that ends when its socket closes. */
    private static void spawn(Callable<?> task) { new Thread(new FutureTask<>(task), "login-proxy").start(); }
}
