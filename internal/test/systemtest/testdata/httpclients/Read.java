import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;

/** Reads lines "CLIENT URL", gets the URL on the connection that it keeps for that line, and prints the status or the error. */
public class Read {
    static final HttpClient CLIENT = HttpClient.newHttpClient();

    public static void main(String[] args) throws Exception {
        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            try {
                System.out.println(read(words[0], URI.create(words[1])));
            } catch (IOException e) {
                System.out.println(e.getClass().getName());
            }
        }
    }

    static int read(String client, URI url) throws IOException, InterruptedException {
        if (client.equals("HttpClient")) {
            return CLIENT.send(HttpRequest.newBuilder(url).build(), HttpResponse.BodyHandlers.discarding()).statusCode();
        }
        var connection = (HttpURLConnection) url.toURL().openConnection();
        int status = connection.getResponseCode();
        try (var body = status < 400 ? connection.getInputStream() : connection.getErrorStream()) {
            body.readAllBytes();
        }
        return status;
    }
}
