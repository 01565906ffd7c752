/** Returns the options of a test or suite that the gate omits if `isExpensive` is true. */
export const expensiveIf = (isExpensive: boolean): { tags: string[] } => ({ tags: isExpensive ? ['expensive'] : [] });
