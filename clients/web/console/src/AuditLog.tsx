// The log of staff's writes.
import type { AuditEntry } from './api/types.ts';
import { formatTime, humanize, isDirectChat } from './format.ts';
import { Badge, Card, Row, Screen } from './ui/layout.tsx';
import { Avatar, UserLink } from './ui/names.tsx';
import { PagedList } from './ui/PagedList.tsx';

export function AuditLog() {
  return (
    <Screen title="Audit log" detail="Changes made by staff, newest first.">
      <Card>
        <PagedList operation="list_audit_log" items={(page) => page.entries} empty="Staff have changed nothing yet.">
          {(entry, index) => <Entry key={index} entry={entry} />}
        </PagedList>
      </Card>
    </Screen>
  );
}

function Entry({ entry: { at_ms, staff, key: apiKey, role, operation, target, users, status } }: { entry: AuditEntry }) {
  return (
    <Row
      icon={<Avatar name={staff ?? apiKey} />}
      title={
        <>
          <span className="name">{humanize(operation)}</span>
          {!status && <Badge tone="warning">Outcome unknown</Badge>}
          {status && status >= 400 && <Badge tone="danger">Failed with status {status}</Badge>}
        </>
      }
      detail={
        <>
          <bdi>{staff ?? `API key ${apiKey}`}</bdi> {role && `(${role}) `}
          {staff && `· API key ${apiKey} `}· {formatTime(at_ms)}
        </>
      }
    >
      <p className="targets">
        {users.map(({ user, user_number }) => (
          <span key={user_number}>{user ? <UserLink user={user} /> : `Erased user ${user_number}`}</span>
        ))}
        {Object.entries(target).map(([kind, name]) => (
          <span key={kind}>
            <small>{humanize(kind)}</small> <bdi>{kind === 'group' && isDirectChat(name) ? 'Direct chat' : name}</bdi>
          </span>
        ))}
      </p>
    </Row>
  );
}
