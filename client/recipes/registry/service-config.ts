/** Builds the service config that the resolver returns. In grpc-js, that config replaces the channel's own entirely. */

interface MethodConfig {
  readonly name: readonly { readonly service?: string; readonly method?: string }[];
  readonly timeout?: string | { readonly seconds: number; readonly nanos: number };
}

interface ServiceConfig {
  readonly loadBalancingPolicy?: string;
  readonly loadBalancingConfig?: readonly object[];
  readonly methodConfig?: readonly MethodConfig[];
}

export const ROUND_ROBIN = { round_robin: {} };

/**
 * Returns the channel's config with round robin as the default policy, instead of `pick_first`. `json` is the channel
 * option `grpc.service_config`, which grpc-js has already validated.
 */
export function serviceConfigOf(json: unknown): object {
  const config = typeof json === 'string' && json !== '' ? (JSON.parse(json) as ServiceConfig) : {};
  const { loadBalancingConfig = [], loadBalancingPolicy, methodConfig } = config;
  const legacy = loadBalancingPolicy === undefined ? [] : [{ [loadBalancingPolicy.toLowerCase()]: {} }];
  return {
    ...config,
    // grpc-js uses the first policy that it supports.
    loadBalancingConfig: [...loadBalancingConfig, ...legacy, ROUND_ROBIN],
    methodConfig: Array.isArray(methodConfig) ? methodConfig.map(normalize) : [],
  };
}

/** Converts JSON to the form that grpc-js expects from a resolver. grpc-js does not export its own conversion. */
function normalize(config: MethodConfig): MethodConfig {
  const name = config.name.map(({ service, method }) => ({ ...(service && { service }), ...(method && { method }) }));
  if (typeof config.timeout !== 'string') return { ...config, name };
  const seconds = Number.parseFloat(config.timeout);
  return { ...config, name, timeout: { seconds: Math.floor(seconds), nanos: Math.round((seconds % 1) * 1e9) } };
}
