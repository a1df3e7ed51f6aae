// The state of the app's integrations: webhooks, pre-send hooks and push.
import type { ReactNode } from 'react';
import { call } from './api/call.ts';
import { usePolling, useQuery } from './api/query.ts';
import type { Failure, Hook, PushStatus, Webhook } from './api/types.ts';
import { count, formatDuration, formatTime, humanize } from './format.ts';
import { Action } from './ui/Action.tsx';
import { Badge, Card, Loaded, Notice, Row, Rows, Screen, type Tone } from './ui/layout.tsx';

const POLL_MS = 10_000;

export function Status() {
  const webhooks = useQuery('list_webhooks');
  const hooks = useQuery('list_hooks');
  const policy = useQuery('get_moderation_policy').data;
  const push = useQuery('get_push_status');
  usePolling(push, POLL_MS);
  return (
    <Screen title="Status" detail="Deliveries to your back end and to devices. This page refreshes itself.">
      <Card title="Webhooks">
        <Loaded query={webhooks}>
          {({ webhooks }) => (
            <Rows items={webhooks} empty="The app has no webhooks.">
              {(webhook) => <WebhookRow key={webhook.name} {...webhook} />}
            </Rows>
          )}
        </Loaded>
      </Card>
      <Card title="Pre-send hooks">
        <Loaded query={hooks}>
          {({ hooks }) => (
            <Rows items={hooks} empty="The app has no pre-send hook.">
              {(hook) => <HookRow key={hook.name} {...hook} isDefault={hook.name === policy?.hook} />}
            </Rows>
          )}
        </Loaded>
      </Card>
      <Card title="Push notifications" actions={push.data && <PushToggle isPaused={push.data.paused.all} />}>
        <Loaded query={push}>{(status) => <Push {...status} />}</Loaded>
      </Card>
    </Screen>
  );
}

function Title({ name, state: [tone, label], children }: { name: string; state: [Tone, string]; children?: ReactNode }) {
  return (
    <>
      <bdi className="name">{name}</bdi> <Badge tone={tone}>{label}</Badge> {children}
    </>
  );
}

function LastError({ error }: { error: Failure }) {
  return (
    error && (
      <p className="failure">
        Last error, {formatTime(error.at_ms)}: <bdi>{error.text}</bdi>
      </p>
    )
  );
}

function WebhookRow({ name, url, state, delivered, failures, lag_ms, missing, last_error }: Webhook) {
  const isActive = state === 'active';
  const lag = lag_ms > 0 ? `${formatDuration(lag_ms / 1_000)} behind` : 'no lag';
  const operation = isActive ? 'pause_webhook' : 'resume_webhook';
  const verb = isActive ? 'Pause' : 'Resume';
  const health: [Tone, string] = failures > 0 ? ['danger', 'Failing'] : ['good', 'Active'];
  return (
    <Row
      title={<Title name={name} state={isActive ? health : [state === 'paused' ? 'warning' : 'danger', humanize(state)]} />}
      detail={`${url} · ${count(delivered, 'event')} delivered · ${lag}${missing > 0 ? ` · ${count(missing, 'shard')} did not respond` : ''}`}
      actions={
        <Action
          key={operation}
          operation={operation}
          label={verb}
          title={`${verb} the webhook ${name}`}
          text={isActive ? 'Its events wait until you resume it. Events that expire before then are lost.' : 'Its waiting events are delivered.'}
          run={() => call(operation, { name })}
          done={isActive ? 'The webhook is paused.' : 'The webhook is resumed.'}
        />
      }
    >
      <LastError error={last_error} />
    </Row>
  );
}

function HookRow({ name, url, on_failure, calls, failures, open_breakers, last_error, isDefault }: Hook & { isDefault: boolean }) {
  return (
    <Row
      title={
        <Title
          name={name}
          state={
            open_breakers > 0 ? ['danger', count(open_breakers, 'open circuit breaker')] : ['neutral', `Fails ${on_failure === 'allow' ? 'open' : 'closed'}`]
          }
        >
          {isDefault && <Badge tone="good">In the app’s policy</Badge>}
        </Title>
      }
      detail={`${url} · ${count(calls, 'call')} · ${count(failures, 'failure')}`}
    >
      <LastError error={last_error} />
    </Row>
  );
}

function Push({ paused, providers, workers }: PushStatus) {
  const faulty = workers.filter(({ state }) => state === 'degraded' || state === 'unreachable');
  return (
    <>
      {paused.all && <Notice tone="warning">All push notifications are paused.</Notice>}
      {faulty.map(({ shard, state, error }) => (
        <Notice key={shard} tone="danger">
          The push worker of shard {shard} is {state}. {error}
        </Notice>
      ))}
      <Rows items={providers} empty="No push provider is configured.">
        {({ name, sent, waiting, oldest_ms, quota, failures }) => {
          const isPaused = paused.providers.includes(name);
          const health: [Tone, string] = failures.length > 0 ? ['danger', 'Failing'] : ['good', 'Active'];
          return (
            <Row
              key={name}
              title={
                <Title name={name} state={isPaused || paused.all ? ['warning', 'Paused'] : health}>
                  {quota !== 'available' && <Badge tone="warning">Quota {quota}</Badge>}
                </Title>
              }
              detail={`${count(sent, 'notification')} sent · ${count(waiting, 'round')} waiting${oldest_ms > 0 ? ` · ${formatDuration(oldest_ms / 1_000)} behind` : ''}`}
              actions={<PushToggle provider={name} isPaused={isPaused} />}
            >
              {[...new Set(failures.map(({ error }) => error))].map((error) => (
                <p key={error} className="failure">
                  {error}
                </p>
              ))}
            </Row>
          );
        }}
      </Rows>
    </>
  );
}

/** Without `provider`, it acts on the whole app. */
function PushToggle({ provider, isPaused }: { provider?: string; isPaused: boolean }) {
  const operation = isPaused ? 'resume_push' : 'pause_push';
  const verb = isPaused ? 'Resume' : 'Pause';
  return (
    <Action
      key={operation}
      operation={operation}
      label={provider ? verb : `${verb} all`}
      title={provider ? `${verb} push notifications via ${provider}` : `${verb} all push notifications`}
      text="Notifications wait during a pause. Afterwards, those for messages older than six hours are skipped."
      run={() => call(operation, {}, { provider })}
      done={isPaused ? 'Push notifications are resumed.' : 'Push notifications are paused.'}
    />
  );
}
