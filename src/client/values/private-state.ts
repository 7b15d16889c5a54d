/** The use of a private field, but not the call of a private method. */
const PRIVATE_FIELD = /\bthis\.#[\p{ID_Continue}$]+(?![\p{ID_Continue}$(])/u;

/** By prototype: a document may have many objects of one class. */
const usesPrivateFields = new WeakMap<object, boolean>();

/**
 * Whether an object has state that JSON.stringify cannot see. No reflection reveals private fields, so this looks at the
 * source of its classes. Compilers may move such fields to a WeakMap, which leaves an object with getters alone.
 */
export function hasPrivateState(object: object): boolean {
  if (Array.isArray(object)) return false;
  const prototypes = prototypesOf(object);
  return prototypes.some(declaresPrivateFields) || (Object.keys(object).length === 0 && prototypes.some(hasGetters));
}

/** Without the last one, which is the `Object.prototype` of some realm. */
function prototypesOf(object: object): readonly object[] {
  const prototypes: object[] = [];
  for (let one = Object.getPrototypeOf(object); one !== null; one = Object.getPrototypeOf(one)) prototypes.push(one);
  return prototypes.slice(0, -1);
}

function declaresPrivateFields(prototype: object): boolean {
  const uses = usesPrivateFields.get(prototype) ?? PRIVATE_FIELD.test(String(prototype.constructor));
  usesPrivateFields.set(prototype, uses);
  return uses;
}

const hasGetters = (prototype: object): boolean =>
  Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get !== undefined);
