import { invalidArgument } from '../../core/quorate-error.ts';

/** Throws INVALID_ARGUMENT unless the arguments of a decorator describe an instance method. Returns `Class.method`. */
export function checkMethod(
  decorator: string,
  target: unknown,
  key: string | symbol,
  descriptor?: PropertyDescriptor,
): string {
  // A standard ECMAScript decorator receives a context object instead of a key.
  if (typeof key === 'object') throw invalidArgument(`${decorator} needs experimentalDecorators in tsconfig.json`);
  const isMethod = typeof key === 'string' && typeof descriptor?.value === 'function';
  if (isMethod && typeof target === 'object' && target !== null) return `${target.constructor.name}.${key}`;
  throw invalidArgument(`${decorator} applies only to instance methods with a string name, not to ${String(key)}`);
}
