/** Reads the OpenAPI description as a stranger would, with a validator that knows nothing of the zod schemas. */
import { Ajv2020 } from 'ajv/dist/2020.js';

export type JsonSchema = Readonly<Record<string, unknown>>;
type Content = Readonly<Record<string, { readonly schema: JsonSchema; readonly 'x-oai-itemSchema'?: JsonSchema }>>;

interface ResponseObject {
  readonly $ref?: string;
  readonly headers?: Readonly<Record<string, { readonly schema: JsonSchema }>>;
  readonly content?: Content;
}

interface OperationObject {
  readonly operationId: string;
  readonly security: readonly object[];
  readonly parameters: readonly { readonly name: string; readonly in: string; readonly schema: JsonSchema }[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, ResponseObject>>;
}

export interface DescribedOperation extends OperationObject {
  readonly method: string;
  readonly path: string;
}

interface OpenApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, OperationObject>>>>;
  readonly components: { readonly schemas: object; readonly responses: { readonly Problem: ResponseObject } };
}

/** Headers of HTTP itself, those that every response has, and those whose names are the user's. */
const UNDESCRIBED =
  /^(content-(type|length|security-policy)|transfer-encoding|date|connection|keep-alive|vary|cache-control|www-authenticate|x-.*|quorate-(node|sharing|meta-.*))$/;

export class Description {
  readonly operations: readonly DescribedOperation[];
  private readonly ajv = new Ajv2020({ validateFormats: false, allowUnionTypes: true, keywords: ['components'] });
  private readonly document: OpenApiDocument;

  constructor(json: string) {
    this.document = JSON.parse(json, withoutOtherFields);
    this.ajv.addSchema({ components: this.document.components }, 'document');
    this.operations = Object.entries(this.document.paths).flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, operation]) => ({ ...operation, method: method.toUpperCase(), path })),
    );
  }

  operation(id: string): DescribedOperation {
    const found = this.operations.find(({ operationId }) => operationId === id);
    if (found === undefined) throw new Error(`there is no operation ${id}`);
    return found;
  }

  /** Why the value does not match the schema. Undefined if it does. */
  mismatch(schema: JsonSchema, value: unknown): string | undefined {
    return this.ajv.validate(schema, value) ? undefined : `${JSON.stringify(value)}: ${this.ajv.errorsText()}`;
  }

  /** Compares a parameter or header with its schema, as text or as the number or boolean that it spells. */
  allowsText(schema: JsonSchema, text: string): boolean {
    const values = /^(true|false|-?\d+)$/.test(text) ? [text, JSON.parse(text)] : [text];
    return values.some((value) => this.mismatch(schema, value) === undefined);
  }

  /** Where a response differs from its description, in status, headers or body. */
  responseMismatches(
    { responses }: DescribedOperation,
    { status, headers }: Response,
    body: string,
  ): readonly string[] {
    const found = responses[status] ?? responses[`${String(status)[0]}XX`];
    if (found === undefined) return [`status ${status} is not described`];
    const { headers: known = {}, content } =
      found.$ref === undefined ? found : this.document.components.responses.Problem;
    const ofHeaders = [...headers].flatMap(([name, text]) => {
      const [, header] = Object.entries(known).find(([other]) => other.toLowerCase() === name) ?? [];
      const isDescribed = header === undefined ? UNDESCRIBED.test(name) : this.allowsText(header.schema, text);
      return isDescribed ? [] : `${name}: ${text} is not described`;
    });
    return [...ofHeaders, ...this.bodyMismatches(content, headers.get('Content-Type'), body)];
  }

  bodyMismatches(content: Content | undefined, contentType: string | null, body: string): readonly string[] {
    if (content === undefined) return body === '' ? [] : ['the body is not described'];
    const type = contentType?.replace(/;.*/, '') ?? '';
    const { schema, 'x-oai-itemSchema': line } = content[type] ?? content['*/*'] ?? {};
    if (schema === undefined) return [`the type ${type} is not described`];
    if (!type.endsWith('json')) return [];
    const documents = line === undefined ? [body] : body.trimEnd().split('\n');
    return documents.flatMap((json) => this.mismatch(line ?? schema, JSON.parse(json)) ?? []);
  }
}

/** Responses may get new fields in later releases, but this release must describe all of its own. */
function withoutOtherFields(key: string, value: unknown): unknown {
  if (key === '$ref') return `document${value}`;
  const isObjectSchema = typeof value === 'object' && value !== null && 'type' in value && 'properties' in value;
  return isObjectSchema && value.type === 'object' ? { additionalProperties: false, ...value } : value;
}
