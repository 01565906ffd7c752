import type { ChannelOptions } from '@grpc/grpc-js';
import { authorityOf, socketPathOf } from '../lib/address.ts';
import { systemClock } from '../lib/clock.ts';
import { type Logger, silentLogger } from '../lib/logger.ts';
import { QUEUE_TIMEOUT_MS } from './grpc-channel.ts';
import { GrpcConnection } from './grpc-connection.ts';
import { TlsMaterial, type TlsOptions } from './tls-credentials.ts';
import type { Connection, Transport } from './transport.ts';

/**
 * Overrides of the grpc-js defaults:
 * - Retries are off, because only this package knows which requests are safe to repeat.
 * - Reconnect backoff is at most 1 s. The default of two minutes is longer than typical lease TTLs.
 * - DNS is resolved again after 1 s instead of 30 s, because a restarted pod has a new address.
 * - Keepalive pings are sent every 10 s, which etcd members allow while streams are open.
 * - The 2 MiB flow-control window allows 50 MB/s at a 40 ms round trip, where the default 64 KiB allows 1.6 MB/s. A
 *   larger window would delay ping responses past their timeout on a 6 Mbit/s link.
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
  // Ignore `http_proxy` and similar environment variables, which are usually meant for web traffic.
  'grpc.enable_http_proxy': 0,
  'grpc-node.flow_control_window': 2 * 1024 * 1024,
  'grpc.max_receive_message_length': -1,
  'grpc.max_send_message_length': -1,
};

/** The default {@link Transport}: gRPC through `@grpc/grpc-js`. Each connection has its own channel. */
export class GrpcTransport implements Transport {
  readonly #tls: TlsMaterial | undefined;
  readonly #proxy: URL | undefined;
  /** Each channel starts at the next IP address of its name, because the previous one may be that of a bad member. */
  readonly #offsets = new Map<string, number>();

  /**
   * Creates a transport. It opens no connection until a call is made.
   * @param tls TLS settings. Default: no TLS.
   * @param proxy The URL of an HTTP proxy to tunnel through with CONNECT. Default: connect directly.
   * @param logger Receives warnings about certificate files. Default: no logging.
   * @throws TypeError if `proxy` is not a valid URL.
   */
  constructor(tls?: TlsOptions, proxy?: string, logger: Logger = silentLogger) {
    this.#proxy = proxy === undefined ? undefined : new URL(proxy);
    this.#tls = tls && new TlsMaterial(tls, logger);
  }

  connect(address: string, hints?: { readonly expectsHeartbeats?: boolean }): Connection {
    const proxy = socketPathOf(address) === undefined ? this.#proxy : undefined;
    const options: ChannelOptions = {
      ...CHANNEL_OPTIONS,
      'grpc.default_authority': this.#tls?.tls.serverName ?? authorityOf(address),
    };
    // grpc-js also closes a connection if this process was too busy to read the response to a ping.
    if (hints?.expectsHeartbeats === true) options['grpc.keepalive_timeout_ms'] = QUEUE_TIMEOUT_MS;
    return new GrpcConnection({ address, proxy, tls: this.#tls, options, clock: systemClock }, () => {
      const offset = this.#offsets.get(address) ?? 0;
      this.#offsets.set(address, offset + 1);
      return offset;
    });
  }
}
