/**
 * Makes `instanceof type` true for instances from every copy of this package. A process can have several copies: one in
 * `@quorate/client` and one in `quorate/testing`, or one for `import` and one for `require`.
 */
export function shareAcrossCopies(type: { readonly prototype: object }, brand: symbol): void {
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: object, value: unknown): boolean {
      // A subclass inherits this method, but must match only its own instances.
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === 'object' && value !== null && brand in value;
    },
  });
}
