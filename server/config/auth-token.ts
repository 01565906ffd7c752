/** A parsed `--auth-token`: `simple`, or etcd's `jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=5m`. */
export type TokenKind = 'simple' | JwtOptions;

export interface JwtOptions {
  readonly algorithm: JwtAlgorithm;
  /**
   * `publicKey` and `privateKey` are paths of PEM files, or of the HMAC secret. Without a private key, the member
   * issues no tokens.
   */
  readonly publicKey: string | undefined;
  readonly privateKey: string | undefined;
  readonly ttlMs: number;
}

export const JWT_ALGORITHMS = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'HS256',
  'HS384',
  'HS512',
  'EdDSA',
] as const;
export type JwtAlgorithm = (typeof JWT_ALGORITHMS)[number];

const OPTIONS: ReadonlySet<string> = new Set(['sign-method', 'pub-key', 'priv-key', 'ttl']);
const TTL_MS = 5 * 60_000;

/** Parses `--auth-token`, or throws an Error with the reason. `durationMs` converts "5m" to milliseconds. */
export function parseTokenKind(text: string, durationMs: (text: string) => number | undefined): TokenKind {
  const [kind, ...parts] = text.split(',').map((part) => part.trim());
  if (kind === 'simple' && parts.length === 0) return 'simple';
  if (kind !== 'jwt') throw new Error('must be simple, or jwt followed by options');
  const options = new Map(parts.map((part) => [part.split('=', 1)[0] ?? '', part.slice(part.indexOf('=') + 1)]));
  const unknown = options.keys().find((name) => !OPTIONS.has(name));
  if (unknown !== undefined) throw new Error(`unknown jwt option "${unknown}": use ${[...OPTIONS].join(', ')}`);
  const algorithm = JWT_ALGORITHMS.find((name) => name === options.get('sign-method'));
  if (algorithm === undefined) throw new Error(`sign-method must be one of ${JWT_ALGORITHMS.join(', ')}`);
  const publicKey = options.get('pub-key');
  const privateKey = options.get('priv-key');
  if (publicKey === undefined && privateKey === undefined) throw new Error('jwt needs pub-key, priv-key or both');
  const ttl = options.get('ttl');
  const ttlMs = ttl === undefined ? TTL_MS : durationMs(ttl);
  if (ttlMs === undefined || ttlMs < 1_000) throw new Error('ttl must be a duration of at least 1s, such as 5m');
  return { algorithm, publicKey, privateKey, ttlMs };
}
