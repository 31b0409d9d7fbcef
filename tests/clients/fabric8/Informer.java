import io.fabric8.kubernetes.api.model.ConfigMap;
import io.fabric8.kubernetes.api.model.ConfigMapBuilder;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.informers.ResourceEventHandler;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** Checks that an informer, which watches over WebSocket, starts and sees each change. */
public class Informer implements ResourceEventHandler<ConfigMap> {
  private static final int TIMEOUT_SECONDS = 30;
  private final BlockingQueue<String> events = new LinkedBlockingQueue<>();

  public static void main(String[] arguments) throws Exception {
    try (KubernetesClient client = new KubernetesClientBuilder().build()) {
      var maps = client.configMaps().inNamespace("default");
      var handler = new Informer();
      var informer = maps.withLabel("watched").runnableInformer(0).addEventHandler(handler);
      informer.start().toCompletableFuture().get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
      maps.resource(configMap(1)).create();
      handler.expect("added 1");
      maps.resource(configMap(200_000)).update();
      handler.expect("updated 200000");
      maps.withName("m").delete();
      handler.expect("deleted");
      informer.stop();
    }
    System.out.println("fabric8: all checks passed");
  }

  private static ConfigMap configMap(int size) {
    var builder = new ConfigMapBuilder().withNewMetadata().withName("m").addToLabels("watched", "yes").endMetadata();
    return builder.addToData("text", "x".repeat(size)).build();
  }

  private void expect(String expected) throws InterruptedException {
    String event = events.poll(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    if (!expected.equals(event)) {
      throw new AssertionError("expected " + expected + ", got " + event);
    }
  }

  @Override
  public void onAdd(ConfigMap map) {
    events.add("added " + map.getData().get("text").length());
  }

  @Override
  public void onUpdate(ConfigMap old, ConfigMap map) {
    events.add("updated " + map.getData().get("text").length());
  }

  @Override
  public void onDelete(ConfigMap map, boolean isFinalStateUnknown) {
    events.add("deleted");
  }
}
