/** Reads the desired replica count of this member's StatefulSet from the Kubernetes API. */
import { readFile } from 'node:fs/promises';
import { get, type RequestOptions } from 'node:https';
import { join } from 'node:path';
import * as z from 'zod';
import { parsePodName } from '../config/peer-service.ts';

/** The pods that a StatefulSet should have: `replicas` ordinals, starting at `firstNumber`. */
export interface Scale {
  readonly firstNumber: number;
  readonly replicas: number;
  /** The StatefulSet is being deleted, possibly to be recreated on the same volumes. */
  readonly isDeleted: boolean;
}

/** Reads the StatefulSet's scale. Rejects if the API server does not respond or its response is invalid. */
export type ReadScale = () => Promise<Scale>;

/** The API server's address and the service account credentials, as Kubernetes provides them to a pod. */
export interface ApiAccess {
  readonly host: string;
  readonly port: string;
  /** Contains `token`, `ca.crt` and `namespace`. They are read for each request, because Kubernetes rotates them. */
  readonly folder: string;
}

const ACCOUNT_FOLDER = '/var/run/secrets/kubernetes.io/serviceaccount';
const RESPONSE_TIMEOUT_MS = 3_000;
/** Size limit of a response. It is above the largest object that Kubernetes stores by default. */
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024;

const setSchema = z.object({
  metadata: z.object({ deletionTimestamp: z.string().optional() }),
  spec: z.object({
    replicas: z.number().int().min(0).default(1),
    ordinals: z.object({ start: z.number().int().min(0).default(0) }).optional(),
  }),
});

export function apiAccess(environment: Readonly<Record<string, string | undefined>>): ApiAccess {
  const { KUBERNETES_SERVICE_HOST: host = '', KUBERNETES_SERVICE_PORT: port = '' } = environment;
  return { host, port, folder: ACCOUNT_FOLDER };
}

/** Returns a ReadScale for the StatefulSet of the pod named `member` (the set's name followed by an ordinal). */
export function scaleReader(member: string, access: ApiAccess): ReadScale {
  const set = parsePodName(member)?.base.slice(0, -1) ?? member;
  return async () => {
    const { host, port, folder } = access;
    if (host === '') throw new Error('this process is not running in a pod: KUBERNETES_SERVICE_HOST is not set');
    const read = (file: string): Promise<string> => readFile(join(folder, file), 'utf8');
    const [token, ca, namespace] = await Promise.all([read('token'), read('ca.crt'), read('namespace')]);
    const path = `/apis/apps/v1/namespaces/${encodeURIComponent(namespace.trim())}/statefulsets/${encodeURIComponent(set)}`;
    const headers = { authorization: `Bearer ${token.trim()}`, accept: 'application/json' };
    const { metadata, spec } = setSchema.parse(JSON.parse(await httpsGet({ host, port, path, ca, headers })));
    return {
      firstNumber: spec.ordinals?.start ?? 0,
      replicas: spec.replicas,
      isDeleted: metadata.deletionTimestamp !== undefined,
    };
  };
}

async function httpsGet(options: RequestOptions): Promise<string> {
  const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS);
  return new Promise((resolve, reject) => {
    const request = get({ ...options, agent: false, signal }, (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on('data', (chunk: Buffer) => {
        size += chunk.length;
        if (size > RESPONSE_BYTES_MAX)
          request.destroy(new Error(`the response has more than ${RESPONSE_BYTES_MAX} bytes`));
        chunks.push(chunk);
      });
      response.on('error', reject);
      response.on('end', () => {
        if (response.statusCode === 200) resolve(Buffer.concat(chunks).toString());
        else reject(new Error(`the API server returned ${response.statusCode} for GET ${options.path}`));
      });
    });
    request.on('error', reject);
  });
}
