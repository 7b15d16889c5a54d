import { z } from 'zod';

/**
 * Names a schema in the description, and makes the compiler check that it describes the type `T`: both must have the
 * same fields, optional fields and members of unions, at every depth. Otherwise the error names the field, as
 * `differsIn`.
 *
 * Why is `T` not inferred from the schema? It is also the client's public type, and the declaration of an inferred type
 * loses the comments of its fields: users' editors and the reference pages would explain none of them.
 */
export function schemaOf<T>() {
  return <Schema extends z.ZodType>(id: string, schema: Schema & Check<AsJson<T>, AsJson<z.output<Schema>>>): Schema =>
    schema.meta({ id });
}

/** {@link schemaOf} for an object with these fields. */
export function objectOf<T>() {
  return <Shape extends z.ZodRawShape>(
    id: string,
    shape: Shape & Check<AsJson<T>, AsJson<z.output<z.ZodObject<Shape>>>>,
  ) => z.object<Shape>(shape).meta({ id });
}

type Check<A, B> = IsSame<A, B> extends true ? unknown : { readonly differsIn: Differences<A, B> };

type IsSame<A, B> = [A, B] extends [B, A] ? true : false;

type Differences<A, B> = {
  [K in keyof A | keyof B]: K extends keyof A & keyof B ? (IsSame<A[K], B[K]> extends true ? never : K) : K;
}[keyof A | keyof B];

/** Removes brands and `readonly`. Optional fields become required, since assignability would ignore a missing one. */
type AsJson<T> = T extends string | number
  ? Unbranded<T>
  : T extends readonly (infer Element)[]
    ? AsJson<Element>[]
    : T extends object
      ? {
          -readonly [K in keyof T]-?: undefined extends T[K]
            ? { optional: AsJson<Exclude<T[K], undefined>> }
            : AsJson<T[K]>;
        }
      : T;

type Unbranded<T> = T extends object ? (T extends string ? string : number) : T;
