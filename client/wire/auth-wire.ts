/** Encodes and decodes the messages of the Authenticate RPC. */
import { AuthenticateRequest, AuthenticateResponse } from '@quorate/proto/etcd/auth.js';
import type { Login } from '#common/connection-settings.js';
import { decoded } from './generated-message.js';

export const AUTHENTICATE = '/etcdserverpb.Auth/Authenticate';

export function encodeLogin({ user, password }: Login): Uint8Array {
  return AuthenticateRequest.encode({ name: user, password }).finish();
}

/** Returns the auth token of a response. Throws MalformedMessage. */
export function decodeToken(response: Uint8Array): string {
  return decoded(AuthenticateResponse, response).token;
}
