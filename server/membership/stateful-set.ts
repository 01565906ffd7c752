/** Asks the API server of Kubernetes how many pods the StatefulSet of this member is to have. */
import { readFile } from 'node:fs/promises';
import { get, type RequestOptions } from 'node:https';
import { join } from 'node:path';
import { z } from 'zod';
import { numberIn } from '../config/peer-service.js';

/** Of a StatefulSet: the pods that it is to have. */
export interface Scale {
  readonly firstNumber: number;
  readonly replicas: number;
  /** The whole set is on its way out, or a new one of its name is about to take over its volumes. */
  readonly isDeleted: boolean;
}

/** Rejects when there is no answer, or none that can be read. */
export type ReadScale = () => Promise<Scale>;

/** What every pod is given that may speak to the API server. */
export interface ApiAccess {
  readonly host: string;
  readonly port: string;
  /** With the files `token`, `ca.crt` and `namespace`. They change while the pod runs. */
  readonly folder: string;
}

const ACCOUNT_FOLDER = '/var/run/secrets/kubernetes.io/serviceaccount';
const ANSWER_MS_MAX = 3_000;
/** Kubernetes stores no larger object. */
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;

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

/** `member`: the name of its pod, which is that of the set with a number. */
export function scaleReader(member: string, access: ApiAccess): ReadScale {
  const set = numberIn(member)?.base.slice(0, -1) ?? member;
  return async () => {
    const { host, port, folder } = access;
    if (host === '') throw new Error('this process runs in no pod: KUBERNETES_SERVICE_HOST is not set');
    const read = (file: string): Promise<string> => readFile(join(folder, file), 'utf8');
    const [token, ca, namespace] = await Promise.all([read('token'), read('ca.crt'), read('namespace')]);
    const path = `/apis/apps/v1/namespaces/${encodeURIComponent(namespace.trim())}/statefulsets/${encodeURIComponent(set)}`;
    const headers = { authorization: `Bearer ${token.trim()}`, accept: 'application/json' };
    const { metadata, spec } = setSchema.parse(JSON.parse(await answerOf({ host, port, path, ca, headers })));
    return {
      firstNumber: spec.ordinals?.start ?? 0,
      replicas: spec.replicas,
      isDeleted: metadata.deletionTimestamp !== undefined,
    };
  };
}

async function answerOf(options: RequestOptions): Promise<string> {
  const signal = AbortSignal.timeout(ANSWER_MS_MAX);
  return new Promise((resolve, reject) => {
    const request = get({ ...options, agent: false, signal }, (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on('data', (chunk: Buffer) => {
        size += chunk.length;
        if (size > ANSWER_BYTES_MAX) request.destroy(new Error(`the answer has more than ${ANSWER_BYTES_MAX} bytes`));
        chunks.push(chunk);
      });
      response.on('error', reject);
      response.on('end', () => {
        if (response.statusCode === 200) resolve(Buffer.concat(chunks).toString());
        else reject(new Error(`the API server answers ${response.statusCode} to GET ${options.path}`));
      });
    });
    request.on('error', reject);
  });
}
