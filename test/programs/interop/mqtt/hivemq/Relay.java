import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketException;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** A port that passes connections on to another one, until somebody cuts them. */
final class Relay implements AutoCloseable {
    private final ServerSocket server = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
    private final Set<Socket> sockets = ConcurrentHashMap.newKeySet();

    Relay(int port) throws IOException {
        start(() -> {
            while (true) {
                Socket client = server.accept();
                Socket target = new Socket(InetAddress.getLoopbackAddress(), port);
                sockets.add(client);
                sockets.add(target);
                start(() -> pass(client, target));
                start(() -> pass(target, client));
            }
        });
    }

    int port() {
        return server.getLocalPort();
    }

    /** Resets all connections: what is under way is lost. */
    void cut() throws IOException {
        for (Socket socket : sockets) {
            sockets.remove(socket);
            try (socket) {
                socket.setSoLinger(true, 0);
            } catch (SocketException closed) {
                // It has ended by itself.
            }
        }
    }

    @Override
    public void close() throws IOException {
        server.close();
        cut();
    }

    private void pass(Socket from, Socket to) throws IOException {
        try (from; to) {
            InputStream in = from.getInputStream();
            OutputStream out = to.getOutputStream();
            byte[] bytes = new byte[16_384];
            for (int count; (count = in.read(bytes)) >= 0; ) out.write(bytes, 0, count);
        }
    }

    private interface Work {
        void run() throws IOException;
    }

    private static void start(Work work) {
        Thread thread = new Thread(() -> {
            try {
                work.run();
            } catch (IOException cut) {
                // The connection has ended.
            }
        });
        thread.setDaemon(true);
        thread.start();
    }
}
