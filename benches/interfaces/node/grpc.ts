// A client of grpc-js for either service. Each message has its content in the field `value`.

import { type ChannelCredentials, Client, type ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";

// Node refuses an IP address as the server's name in TLS.
const OPTIONS = { "grpc.enable_http_proxy": 0, "grpc.ssl_target_name_override": "localhost" };
// The 64-bit integers of `Echo` are seconds. Those of `Extra` do not fit a number.
const LONGS = { Echo: Number, Extra: String };

export class GrpcClient {
  readonly #client: Client;
  readonly #methods: ServiceDefinition;

  constructor(service: keyof typeof LONGS, address: string, credentials: ChannelCredentials) {
    const name = service.toLowerCase();
    this.#methods = loadSync(`${name}.proto`, { longs: LONGS[service] })[`${name}.${service}`] as ServiceDefinition;
    this.#client = new Client(address, credentials, OPTIONS);
  }

  unary<T>(method: string): (value: T) => Promise<T> {
    const { path, requestSerialize, responseDeserialize } = this.#methods[method];
    return (value) =>
      new Promise((resolve, reject) => {
        this.#client.makeUnaryRequest(path, requestSerialize, responseDeserialize, { value }, (error, response) =>
          error ? reject(error) : resolve(response.value),
        );
      });
  }

  stream<T>(method: string, value: unknown): AsyncIterable<T> {
    const { path, requestSerialize, responseDeserialize } = this.#methods[method];
    return this.#client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, { value });
  }
}
