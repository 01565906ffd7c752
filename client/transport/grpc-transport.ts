/** Members reached by gRPC, each over connections of its own. */
import { type ChannelCredentials, type ChannelOptions, credentials } from '@grpc/grpc-js';
import { systemClock } from '../lib/clock.js';
import { type Logger, silentLogger } from '../lib/logger.js';
import { GrpcConnection } from './grpc-connection.js';
import { TlsCredentials, TlsMaterial, type TlsOptions } from './tls-credentials.js';
import type { Connection, Transport } from './transport.js';

/**
 * gRPC's own retries are off: only this package knows what may be sent twice. Its pause between connection attempts grows
 * to two minutes by default, which outlives every lease. It looks a name up again after half a minute at the soonest, and a
 * restarted pod has another address. A ping each 10 s is what etcd's members allow with open streams.
 * HTTP/2's default windows of 64 KiB would let a connection with a round trip of 40 ms carry 1.6 MB a second. These carry
 * 50 MB, and no more than a line of 6 Mbit/s carries before the answer to a ping, which waits behind it, is late.
 */
const CHANNEL_OPTIONS: ChannelOptions = {
  'grpc.enable_retries': 0,
  'grpc.enable_channelz': 0,
  'grpc.service_config_disable_resolution': 1,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  'grpc.dns_min_time_between_resolutions_ms': 1_000,
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 3_000,
  // Variables of the environment would send calls through a proxy for web pages.
  'grpc.enable_http_proxy': 0,
  'grpc-node.flow_control_window': 2 * 1024 * 1024,
  'grpc.max_receive_message_length': -1,
  'grpc.max_send_message_length': -1,
};

export class GrpcTransport implements Transport {
  readonly #tls: TlsMaterial | undefined;
  readonly #options: ChannelOptions;
  readonly #proxy: URL | undefined;

  /** `tls` undefined: without. `proxy`: the URL of an HTTP proxy that connects to members. */
  constructor(tls?: TlsOptions, proxy?: string, logger: Logger = silentLogger) {
    this.#proxy = proxy === undefined ? undefined : new URL(proxy);
    this.#tls = tls && new TlsMaterial(tls, logger);
    const serverName = tls?.serverName;
    this.#options =
      serverName === undefined ? CHANNEL_OPTIONS : { ...CHANNEL_OPTIONS, 'grpc.default_authority': serverName };
  }

  connect(address: string): Connection {
    const channelCredentials: ChannelCredentials =
      this.#tls === undefined ? credentials.createInsecure() : new TlsCredentials(this.#tls, address);
    const options = { 'grpc.default_authority': address, ...this.#options };
    return new GrpcConnection({ address, proxy: this.#proxy, credentials: channelCredentials, options, clock: systemClock });
  }
}
