import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.RedisProtocol;
import redis.clients.jedis.Transaction;

/** Jedis with one address: tests/system/forward/libraries.rs describes what it does. */
public final class Plain {
    public static void main(String[] arguments) throws InterruptedException {
        JedisClientConfig config = DefaultJedisClientConfig.builder()
                .password(System.getenv("PASSWORD"))
                .protocol(RedisProtocol.valueOf("RESP" + System.getenv("PROTOCOL")))
                .database(3)
                .timeoutMillis(60_000)
                .build();
        String key = System.getenv("KEY");
        try (Jedis client = new Jedis(HostAndPort.from("127.0.0.1:" + System.getenv("PORT")), config)) {
            for (long count = 1; ; count += 2) {
                long first = client.incr(key);
                Transaction transaction = client.multi();
                transaction.incr(key);
                Object second = transaction.exec().get(0);
                if (first != count || !second.equals(count + 1)) {
                    throw new IllegalStateException("at " + count + " the replies are " + first + " and " + second);
                }
                Thread.sleep(20);
            }
        }
    }
}
