// This program stores a user over HTTP, patches the user under a condition, and finds the user with a query.
import java.io.IOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;

public class Example {
    static final String API = "http://localhost:8080/api/v1";
    static final HttpClient CLIENT = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    static HttpResponse<String> call(String method, String path, String body, Map<String, String> headers)
            throws IOException, InterruptedException {
        var request = HttpRequest.newBuilder(URI.create(API + path))
            .timeout(Duration.ofSeconds(30))
            .header("Content-Type", "application/json")
            .method(method, HttpRequest.BodyPublishers.ofString(body));
        headers.forEach(request::setHeader);
        var response = CLIENT.send(request.build(), HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() != 200) throw new IOException(response.body());
        return response;
    }

    public static void main(String[] args) throws Exception {
        var path = "/kv/" + URLEncoder.encode("user:Ann Lee", StandardCharsets.UTF_8).replace("+", "%20");
        var written = call("PUT", path, """
            {"value": {"name": "Ann", "age": 30}}""", Map.of());
        call("PATCH", path, "{\"age\": 31}", Map.of(
            "Content-Type", "application/merge-patch+json",
            "If-Match", written.headers().firstValue("ETag").orElseThrow()));
        var page = call("POST", "/query", """
            {"prefix": "user:", "filter": {"age": {"$gt": 30}}}""", Map.of());
        System.out.println(page.body());
    }
}
