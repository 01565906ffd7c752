/** Tests the production implementations of password hashes, signatures and JWTs. */
import { createHmac, generateKeyPairSync } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { JwtOptions } from '../../../server/config/auth-token.ts';
import { createConfig } from '../../../server/config/config.ts';
import { Tokens } from '../../../server/member/auth/tokens.ts';
import { jwtTokens } from '../../../server/secrets/jwt-tokens.ts';
import { nodeSecrets } from '../../../server/secrets/node-secrets.ts';
import { startServer } from '../../../server/server.ts';
import { AuthTable } from '../../../server/state/auth/auth-table.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../../server/state/session/session-limits.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

describe('password hashing', () => {
  it('salts each hash, and matches only the original password', async () => {
    const [one, other] = await Promise.all([nodeSecrets.hash('pass'), nodeSecrets.hash('pass')]);
    expect(one).not.toBe(other);
    expect(one).not.toContain('pass');
    expect(await nodeSecrets.matches('pass', one)).toBe(true);
    expect(await nodeSecrets.matches('Pass', one)).toBe(false);
    expect(await nodeSecrets.matches('', await nodeSecrets.hash(''))).toBe(true);
  });

  it.each(['', 'plain', 'scrypt', 'scrypt:99:8:1:AAAA:AAAA', 'scrypt:x:8:1:AAAA:AAAA', '$2a$10$abc'])(
    'matches no password against the malformed hash %j',
    async (hash) => expect(await nodeSecrets.matches('', hash)).toBe(false),
  );
});

it('an auth token signature verifies only with the signing key and the unchanged text', () => {
  const key = nodeSecrets.newKey();
  const signature = nodeSecrets.sign(key, 'text');
  expect(nodeSecrets.isSigned(key, 'text', signature)).toBe(true);
  expect(nodeSecrets.isSigned(key, 'texT', signature)).toBe(false);
  expect(nodeSecrets.isSigned(nodeSecrets.newKey(), 'text', signature)).toBe(false);
  expect(nodeSecrets.isSigned(key, 'text', signature.slice(1))).toBe(false);
});

it('an auth token in use stays valid even if its TTL is shorter than one tick of the replicated clock', () => {
  const auth = new AuthTable();
  auth.apply({ kind: 'addUser', name: 'alice', password: 'hash' });
  const alice = auth.user('alice');
  if (alice === undefined) throw new Error('no alice');
  const tokens = new Tokens({ secrets: nodeSecrets, ttlMs: 2_000 });
  const token = tokens.issue(alice, auth, 0);
  expect(tokens.loginOf(token, auth, CLUSTER_TIME_PERIOD_MS)).toBe(alice.login);
  expect(tokens.loginOf(token, auth, 2 * CLUSTER_TIME_PERIOD_MS)).toBe(alice.login);
  expect(tokens.loginOf(token, auth, 4 * CLUSTER_TIME_PERIOD_MS)).toBeUndefined();
});

describe('JSON web tokens', () => {
  let folder = '';
  const keys = new Map<string, readonly [publicKey: string, privateKey: string]>();
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-jwt-'));
    const pem = { type: 'spki', format: 'pem' } as const;
    const privatePem = { type: 'pkcs8', format: 'pem' } as const;
    const pairs = {
      RS256: generateKeyPairSync('rsa', {
        modulusLength: 2048,
        publicKeyEncoding: pem,
        privateKeyEncoding: privatePem,
      }),
      ES256: generateKeyPairSync('ec', {
        namedCurve: 'P-256',
        publicKeyEncoding: pem,
        privateKeyEncoding: privatePem,
      }),
      EdDSA: generateKeyPairSync('ed25519', { publicKeyEncoding: pem, privateKeyEncoding: privatePem }),
    };
    for (const [name, { publicKey, privateKey }] of Object.entries(pairs)) {
      const files = [join(folder, `${name}.pub`), join(folder, `${name}.key`)] as const;
      await Promise.all([writeFile(files[0], publicKey), writeFile(files[1], privateKey)]);
      keys.set(name, files);
    }
    await writeFile(join(folder, 'secret'), 'a long shared secret');
  });
  afterAll(() => rm(folder, { recursive: true }));

  const table = (): AuthTable => {
    const auth = new AuthTable();
    for (const name of ['alice', 'bob']) auth.apply({ kind: 'addUser', name, password: 'hash' });
    return auth;
  };
  const partsOf = (name: string): JwtOptions => {
    const [publicKey, privateKey] = keys.get(name) ?? [undefined, join(folder, 'secret')];
    return { algorithm: name as JwtOptions['algorithm'], publicKey, privateKey, ttlMs: 60_000 };
  };

  it.each(['RS256', 'ES256', 'EdDSA', 'HS256'])(
    'signed with %s identify a user until the auth revision changes',
    async (name) => {
      const auth = table();
      const alice = auth.user('alice');
      if (alice === undefined) throw new Error('no alice');
      const tokens = await jwtTokens(partsOf(name));
      const token = tokens.issue(alice, auth, 0);
      expect(tokens.loginOf(token, auth, 0)).toBe(alice.login);
      expect(tokens.loginOf(`${token.slice(0, -4)}AAAA`, auth, 0)).toBeUndefined();
      expect(tokens.loginOf('x', auth, 0)).toBeUndefined();
      auth.apply({ kind: 'addRole', name: 'r' });
      expect(() => tokens.loginOf(token, auth, 0)).toThrow('AUTH_OLD_REVISION');
    },
  );

  it('can be verified but not issued with only a public key', async () => {
    const auth = table();
    const alice = auth.user('alice');
    if (alice === undefined) throw new Error('no alice');
    const both = partsOf('RS256');
    const token = (await jwtTokens(both)).issue(alice, auth, 0);
    const checking = await jwtTokens({ ...both, privateKey: undefined });
    expect(checking.loginOf(token, auth, 0)).toBe(alice.login);
    expect(() => checking.issue(alice, auth, 0)).toThrow('INVALID_AUTH_MANAGEMENT');
  });

  it.each(['RS256', 'ES256', 'EdDSA'])('signed with %s need only the private key, as in etcd', async (name) => {
    const auth = table();
    const alice = auth.user('alice');
    if (alice === undefined) throw new Error('no alice');
    const tokens = await jwtTokens({ ...partsOf(name), publicKey: undefined });
    expect(tokens.loginOf(tokens.issue(alice, auth, 0), auth, 0)).toBe(alice.login);
  });

  it('are signed with the raw bytes of a binary HMAC secret', async () => {
    const auth = table();
    const alice = auth.user('alice');
    if (alice === undefined) throw new Error('no alice');
    const secret = Buffer.from([0xff, 0xfe, 0x00, 0x80, ...Array.from({ length: 40 }, (_, place) => 200 + place)]);
    const privateKey = join(folder, 'bytes');
    await writeFile(privateKey, secret);
    const token = (await jwtTokens({ ...partsOf('HS256'), privateKey })).issue(alice, auth, 0);
    const [head, body, signature] = token.split('.');
    expect(signature).toBe(createHmac('sha256', secret).update(`${head}.${body}`).digest('base64url'));
  });

  it('cannot be configured with missing or mismatched key files', async () => {
    const [publicKey, privateKey] = keys.get('ES256') ?? [];
    const missing = join(folder, 'missing');
    const stranger = join(folder, 'stranger');
    const { privateKey: other } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    await writeFile(stranger, other.export({ type: 'pkcs8', format: 'pem' }));
    await expect(jwtTokens({ ...partsOf('ES256'), privateKey: stranger })).rejects.toThrow(
      'does not match the public key',
    );
    await expect(jwtTokens({ ...partsOf('RS256'), publicKey: missing })).rejects.toThrow(missing);
    await expect(jwtTokens({ ...partsOf('RS256'), publicKey, privateKey })).rejects.toThrow(String(publicKey));
  });

  it('authenticate requests to a running member', async () => {
    const [publicKey, privateKey] = keys.get('RS256') ?? [];
    const server = await startServer(
      createConfig({
        'data-dir': join(folder, 'data'),
        ...ANY_PORTS,
        'auth-token': `jwt,sign-method=RS256,pub-key=${publicKey},priv-key=${privateKey}`,
      }),
    );
    const post = async (path: string, body: object, token = ''): Promise<unknown> => {
      const headers = token === '' ? {} : { authorization: token };
      const response = await fetch(`${server.clientUrls[0]}/v3/${path}`, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      });
      return response.json();
    };
    try {
      await post('auth/user/add', { name: 'root', password: 'p' });
      await post('auth/user/grant', { user: 'root', role: 'root' });
      await post('auth/enable', {});
      const login = await post('auth/authenticate', { name: 'root', password: 'p' });
      expect(login).toEqual({ header: expect.anything(), token: expect.stringMatching(/^[\w-]+\.[\w-]+\.[\w-]+$/) });
      const { token } = login as { readonly token: string };
      expect(await post('kv/put', { key: 'YQ==' }, token)).toEqual({ header: expect.anything() });
      expect(await post('kv/put', { key: 'YQ==' }, `${token}x`)).toMatchObject({ error: expect.any(String) });
    } finally {
      await server.stop();
    }
  });

  it("are configured with etcd's --auth-token syntax", () => {
    const given = 'jwt,pub-key=a.pub,priv-key=a.key,sign-method=RS256,ttl=10m';
    expect(createConfig({ 'auth-token': given }).authToken).toEqual({
      algorithm: 'RS256',
      publicKey: 'a.pub',
      privateKey: 'a.key',
      ttlMs: 600_000,
    });
    for (const wrong of ['jwt', 'jwt,sign-method=RS256', 'jwt,sign-method=XX,pub-key=a', 'simple,x', 'jwt,x=1', 'y']) {
      expect(() => createConfig({ 'auth-token': wrong })).toThrow('auth-token');
    }
  });
});
