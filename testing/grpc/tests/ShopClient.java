import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.netty.NettyChannelBuilder;
import io.grpc.protobuf.StatusProto;
import io.grpc.stub.StreamObserver;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.LinkedBlockingQueue;
import shop.v1.Shop.*;
import shop.v1.ShopServiceGrpc;

/** Makes all four kinds of call to each address in its arguments, and decodes a typed error. */
public final class ShopClient {
  public static void main(String[] addresses) throws Exception {
    for (String address : addresses) {
      String[] parts = address.split(":");
      var socket = new InetSocketAddress(parts[0], Integer.parseInt(parts[1]));
      ManagedChannel channel = NettyChannelBuilder.forAddress(socket).usePlaintext().build();
      unary(channel);
      typedError(channel);
      serverStreaming(channel);
      clientStreaming(channel);
      bidirectional(channel);
      channel.shutdownNow();
    }
  }

  private static void unary(ManagedChannel channel) {
    var request = QuoteRequest.newBuilder().setArticle("tea").setQuantity(3).build();
    var offer = ShopServiceGrpc.newBlockingStub(channel).quote(request).getValue();
    expect("tea", offer.getArticle());
    expect(750L, offer.getTotalCents());
    expect(List.of(Shipping.SHIPPING_STANDARD, Shipping.SHIPPING_EXPRESS), offer.getShippingList());
    expect(Map.of("Oslo", 10), offer.getStockMap());
    expect(false, offer.hasNote());
  }

  private static void typedError(ManagedChannel channel) throws Exception {
    try {
      ShopServiceGrpc.newBlockingStub(channel).quote(QuoteRequest.newBuilder().setQuantity(11).build());
      throw new AssertionError("an order above the stock was accepted");
    } catch (StatusRuntimeException failure) {
      expect(Status.Code.NOT_FOUND, failure.getStatus().getCode());
      ShopError error = StatusProto.fromThrowable(failure).getDetails(0).unpack(ShopError.class);
      expect(10, error.getOutOfStock().getAvailable());
    }
  }

  private static void serverStreaming(ManagedChannel channel) {
    var items = new ArrayList<Integer>();
    var request = PackRequest.newBuilder().setQuantity(3).build();
    ShopServiceGrpc.newBlockingStub(channel).pack(request).forEachRemaining(item -> items.add(item.getValue()));
    expect(List.of(1, 2, 3), items);
  }

  private static void clientStreaming(ManagedChannel channel) throws Exception {
    var responses = new Responses<TotalResponse>();
    var requests = ShopServiceGrpc.newStub(channel).total(responses);
    var first = TotalRequest.newBuilder();
    first.getArgumentsBuilder().setFee(100);
    requests.onNext(first.build());
    for (long price : List.of(20L, 0L, 3L)) {
      requests.onNext(TotalRequest.newBuilder().setItem(price).build());
    }
    requests.onCompleted();
    expect(TotalResponse.newBuilder().setValue(123).build(), responses.events.take());
    expect(Status.OK, responses.events.take());
  }

  private static void bidirectional(ManagedChannel channel) throws Exception {
    var responses = new Responses<ScanResponse>();
    var requests = ShopServiceGrpc.newStub(channel).scan(responses);
    for (long sum : List.of(5L, 10L, 15L)) {
      requests.onNext(ScanRequest.newBuilder().setItem(5).build());
      expect(ScanResponse.newBuilder().setValue(sum).build(), responses.events.take());
    }
    requests.onCompleted();
    expect(Status.OK, responses.events.take());
  }

  private static void expect(Object expected, Object actual) {
    if (!expected.equals(actual)) {
      throw new AssertionError("expected " + expected + ", but got " + actual);
    }
  }

  /** Queues the responses of a call, and then its status. */
  private static final class Responses<T> implements StreamObserver<T> {
    final LinkedBlockingQueue<Object> events = new LinkedBlockingQueue<>();

    @Override
    public void onNext(T response) {
      events.add(response);
    }

    @Override
    public void onError(Throwable error) {
      events.add(Status.fromThrowable(error));
    }

    @Override
    public void onCompleted() {
      events.add(Status.OK);
    }
  }
}
