/** Reads the parts of the StatefulSet manifest that the drills emulate. */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { parse } from 'yaml';
import { NAMESPACE } from './isolation.ts';

const manifest = resolve(import.meta.dirname, '../../../../deploy/kubernetes/statefulset.yaml');

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
  readonly periodSeconds: number;
  readonly timeoutSeconds?: number;
  readonly failureThreshold: number;
}

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
}

export interface Container {
  readonly args: readonly string[];
  readonly env: readonly Variable[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle: { readonly preStop: { readonly sleep: { readonly seconds: number } } };
  readonly volumeMounts: readonly [{ readonly mountPath: string }];
}

export interface PodSpec {
  readonly automountServiceAccountToken?: boolean;
  readonly terminationGracePeriodSeconds: number;
  readonly securityContext: { readonly runAsUser: number; readonly runAsGroup: number; readonly fsGroup: number };
  readonly containers: readonly [Container];
}

export interface SetSpec {
  readonly serviceName: string;
  readonly template: { readonly spec: PodSpec };
}

export async function readSetSpec(): Promise<SetSpec> {
  const text = await readFile(manifest, 'utf8');
  return parse(text.replaceAll('$(POD_NAMESPACE)', NAMESPACE)).spec;
}

/** Returns `set` with the `changed` flags, such as --bootstrap-size=1, replacing any flags of the same name. */
export function withArguments(set: SetSpec, ...changed: readonly string[]): SetSpec {
  const nameOf = (argument: string): string => argument.split('=', 1)[0] ?? '';
  const { spec } = set.template;
  const [container] = spec.containers;
  const kept = container.args.filter((argument) => !changed.some((other) => nameOf(other) === nameOf(argument)));
  return { ...set, template: { spec: { ...spec, containers: [{ ...container, args: [...kept, ...changed] }] } } };
}

export function portOf({ ports }: Container, name: string): number {
  const port = ports.find((one) => one.name === name)?.containerPort;
  if (port === undefined) throw new Error(`the container has no port "${name}"`);
  return port;
}

export function environmentOf({ env }: Container, pod: string): Readonly<Record<string, string>> {
  const fields: Readonly<Record<string, string>> = {
    'metadata.name': pod,
    'metadata.namespace': NAMESPACE,
    'spec.nodeName': `node-of-${pod}`,
  };
  return Object.fromEntries(
    env.map(({ name, value, valueFrom }) => {
      const given = value ?? fields[valueFrom?.fieldRef.fieldPath ?? ''];
      if (given === undefined) throw new Error(`the drills cannot resolve the environment variable ${name}`);
      return [name, given];
    }),
  );
}
