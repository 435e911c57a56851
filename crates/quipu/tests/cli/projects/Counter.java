import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Counters for challenge 4, with a pool of threads. `standalone.rs` picks the algorithm and the habit. */
public class Counter {
    static final String ALGORITHM = "fence";
    static final String HABIT = "None";
    static final String KEY = "sum";
    static final List<String> NODES = List.of("n0", "n1", "n2");

    static final AtomicLong ids = new AtomicLong();
    static final Map<String, CompletableFuture<String>> calls = new ConcurrentHashMap<>();
    static final Random random = new Random();
    static volatile String me;

    public static void main(String[] arguments) throws IOException {
        ExecutorService pool = Executors.newCachedThreadPool();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));

        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String message = line;
            me = field(message, "dest");
            CompletableFuture<String> waiting = calls.remove(field(message, "in_reply_to"));
            if (waiting == null) {
                pool.execute(() -> handle(message));
            } else {
                waiting.complete(message);
            }
        }
        System.exit(0);
    }

    static void handle(String request) {
        String type = field(request, "type");
        if (type.equals("init")) {
            reply(request, "'type':'init_ok'");
            if (!HABIT.equals("None")) {
                Executors.newScheduledThreadPool(1).scheduleWithFixedDelay(Counter::habit, 0, 200, TimeUnit.MILLISECONDS);
            }
        } else if (type.equals("add") && ALGORITHM.equals("reply before the swap")) {
            reply(request, "'type':'add_ok'");
            add(Long.parseLong(field(request, "delta")));
        } else if (type.equals("add")) {
            add(Long.parseLong(field(request, "delta")));
            reply(request, "'type':'add_ok'");
        } else if (type.equals("read")) {
            reply(request, "'type':'read_ok','value':" + sum());
        }
    }

    static void add(long delta) {
        String answer;
        do {
            long old = read(KEY);
            answer = call("'type':'cas','key':'" + KEY + "','from':" + old + ",'to':" + (old + delta)
                    + ",'create_if_not_exists':true");
        } while (!field(answer, "type").equals("cas_ok"));
    }

    static long sum() {
        if (ALGORITHM.equals("five reads without a fence")) {
            for (int count = 1; count < 5; count++) {
                read(KEY);
            }
        } else {
            writeRandom("fence-" + me);
        }
        return read(KEY);
    }

    static void habit() {
        if (HABIT.equals("Logs")) {
            System.err.println("alive");
        } else if (HABIT.equals("Heartbeats")) {
            NODES.stream().filter(peer -> !peer.equals(me)).forEach(peer -> send(peer, "'type':'alive'"));
        } else {
            writeRandom("alive-" + me);
            NODES.forEach(name -> read("other-" + name));
        }
    }

    static long read(String key) {
        String value = field(call("'type':'read','key':'" + key + "'"), "value");
        return value.isEmpty() ? 0 : Long.parseLong(value);
    }

    static void writeRandom(String key) {
        call("'type':'write','key':'" + key + "','value':" + random.nextInt());
    }

    /** Sends a request to seq-kv, and waits for its answer. */
    static String call(String fields) {
        String id = Long.toString(ids.incrementAndGet());
        CompletableFuture<String> answer = new CompletableFuture<>();
        calls.put(id, answer);
        send("seq-kv", fields + ",'msg_id':" + id);
        return answer.join();
    }

    static void reply(String request, String fields) {
        send(field(request, "src"), fields + ",'in_reply_to':" + field(request, "msg_id"));
    }

    /** Sends a message. Its fields have single quotes in place of double ones. */
    static void send(String dest, String fields) {
        String message = "{'src':'" + me + "','dest':'" + dest + "','body':{" + fields + "}}";
        System.out.println(message.replace('\'', '"'));
    }

    /** Returns a string or a number of a message, or an empty string. */
    static String field(String message, String name) {
        Matcher matcher = Pattern.compile("\"" + name + "\":\"?([^\",}]*)").matcher(message);
        return matcher.find() ? matcher.group(1) : "";
    }
}
