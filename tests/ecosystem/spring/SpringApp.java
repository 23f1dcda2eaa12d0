import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.DltHandler;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.config.ShareKafkaListenerContainerFactory;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.DefaultShareConsumerFactory;
import org.springframework.kafka.core.KafkaAdmin;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.transaction.KafkaTransactionManager;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/**
 * A Spring application with a transactional listener, a listener with retry topics and a share
 * listener. It sends consecutive numbers to its own input topic until it reads a line, and prints
 * its progress.
 */
public final class SpringApp {
  private static final DefaultKafkaProducerFactory<String, String> TRANSACTIONAL =
      createProducerFactory("transactional.id=spring-");

  /** The beans that Spring Boot would configure, and the topics. */
  @Configuration(proxyBeanMethods = false)
  @EnableKafka
  public static class Beans {
    @Bean
    KafkaAdmin kafkaAdmin() {
      var admin = new KafkaAdmin(settings());
      admin.setModifyTopicConfigs(true);
      admin.setFatalIfBrokerNotAvailable(true);
      return admin;
    }

    @Bean
    KafkaAdmin.NewTopics topics() {
      return new KafkaAdmin.NewTopics(
          TopicBuilder.name("input").partitions(2).config("retention.ms", "86400000").build(),
          TopicBuilder.name("output").build());
    }

    @Bean
    ThreadPoolTaskScheduler scheduler() {
      return new ThreadPoolTaskScheduler();
    }

    @Bean
    KafkaTemplate<String, String> defaultRetryTopicKafkaTemplate() {
      return new KafkaTemplate<>(createProducerFactory());
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
      var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
      factory.setConsumerFactory(
          new DefaultKafkaConsumerFactory<>(
              settings("auto.offset.reset=earliest", "isolation.level=read_committed"),
              new StringDeserializer(),
              new StringDeserializer()));
      return factory;
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> transactionalFactory() {
      var factory = kafkaListenerContainerFactory();
      factory
          .getContainerProperties()
          .setKafkaAwareTransactionManager(new KafkaTransactionManager<>(TRANSACTIONAL));
      return factory;
    }

    @Bean
    ShareKafkaListenerContainerFactory<String, String> shareFactory() {
      return new ShareKafkaListenerContainerFactory<>(
          new DefaultShareConsumerFactory<>(
              settings(), StringDeserializer::new, StringDeserializer::new));
    }
  }

  /** The listeners of the input topic. */
  public static class Listeners {
    private final KafkaTemplate<String, String> template = new KafkaTemplate<>(TRANSACTIONAL);
    private final Set<String> rolledBack = ConcurrentHashMap.newKeySet();

    /** Copies a number. The first attempt for a number that ends in 7 is rolled back. */
    @KafkaListener(topics = "input", groupId = "copy", containerFactory = "transactionalFactory")
    public void copy(String value) throws Exception {
      template.send("output", value).get();
      if (value.endsWith("7") && rolledBack.add(value)) {
        throw new IllegalStateException("injected failure");
      }
      System.out.println("copied " + value);
    }

    /** Rejects every number that ends in 0, which therefore becomes a dead letter. */
    @RetryableTopic
    @KafkaListener(topics = "input", groupId = "validate")
    public void validate(String value) {
      if (value.endsWith("0")) throw new IllegalStateException("injected failure");
    }

    /** Fails for every number that ends in 5, which Spring therefore rejects. */
    @KafkaListener(
        topics = "input", groupId = "share", containerFactory = "shareFactory", concurrency = "2")
    public void share(String value) {
      if (value.endsWith("5")) throw new IllegalStateException("injected failure");
      System.out.println("shared " + value);
    }

    @DltHandler
    public void handleDeadLetter(String value) {
      System.out.println("dead " + value);
    }
  }

  public static void main(String[] args) {
    Harness.runAndExit(
        () -> {
          try (var context = new AnnotationConfigApplicationContext(Beans.class, Listeners.class)) {
            sendInput();
            Harness.awaitEndOfInput();
          }
        });
  }

  /** Sends numbers to both partitions, of which KafkaAdmin has added the second. */
  private static void sendInput() throws Exception {
    var stop = new CountDownLatch(1);
    Harness.spawn(
        () -> {
          System.in.read();
          stop.countDown();
        });
    var template = new KafkaTemplate<>(createProducerFactory());
    int count = 0;
    for (; !stop.await(200, TimeUnit.MILLISECONDS); count++) {
      template.send("input", count % 2, null, Integer.toString(count)).get();
    }
    System.out.println("sent " + count);
  }

  private static DefaultKafkaProducerFactory<String, String> createProducerFactory(
      String... entries) {
    return new DefaultKafkaProducerFactory<>(
        settings(entries), new StringSerializer(), new StringSerializer());
  }

  private static Map<String, Object> settings(String... entries) {
    var settings = new HashMap<String, Object>();
    Harness.settings(entries).forEach((key, value) -> settings.put((String) key, value));
    return settings;
  }
}
