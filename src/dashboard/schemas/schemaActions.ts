import { z } from 'zod'
import { type Action, action, countField, labelled, nameField } from '../action.ts'
import { NotFoundError } from '../errors.ts'
import { routeOf, topicPath } from '../topics/topics.ts'
import { SCHEMA_FORMATS, SCHEMA_MAX, type Schema } from './schemas.ts'

const SKIP_MAX = 64

const topic = nameField('Topic')

const schemaFields = z.object({
  topic,
  format: labelled(z.enum(SCHEMA_FORMATS), 'Format').default('Protobuf'),
  schema: labelled(
    z.string().min(1).max(SCHEMA_MAX),
    'Schema',
    'A file with an Avro schema, or .proto files with all that they import'
  ).meta({ input: 'file' }),
  type: labelled(
    z.string().trim().max(255),
    'Message type',
    'Such as shop.Order. Needed if there are several'
  ).default(''),
  skip: countField(
    'Bytes to skip',
    0,
    SKIP_MAX,
    'Header of a schema registry in front of the message, such as 5 bytes of Confluent'
  ).default(0)
})

function schemaOf({ format, schema: text, type, skip }: z.output<typeof schemaFields>): Schema {
  return { format, text, type, skip }
}

export const setSchema = action({
  name: 'setSchema',
  title: 'Set schema',
  fields: schemaFields,
  effect: async (input, { source, translate }) => {
    await routeOf(source, input.topic)
    await source.schemas.check(schemaOf(input))
    return [translate('The console decodes the messages of {0} with this schema.', input.topic)]
  },
  change: (input, { schemas }) => schemas.set(input.topic, schemaOf(input)),
  next: topicPath
})

export const deleteSchema = action({
  name: 'deleteSchema',
  title: 'Delete schema',
  fields: z.object({ topic }),
  isComplete: true,
  effect: ({ topic }, { source, translate }) => {
    if (source.schemas.of(topic) === null) throw new NotFoundError('{0} has no schema', [topic])
    return [translate('The console shows the messages of {0} as they are.', topic)]
  },
  change: ({ topic }, { schemas }) => schemas.set(topic, null),
  next: topicPath
})

export const SCHEMA_ACTIONS: readonly Action[] = [setSchema, deleteSchema]
