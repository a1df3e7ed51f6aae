// Made from protocol/schema/client.fbs by scripts/schema.mjs. Do not edit.
/* eslint-disable */

export type Start = 'Resumed' | 'Head' | 'FullEpoch' | 'FullAhead' | 'FullFence' | 'FullRetention' | number;
export type Direction = 'After' | 'Before' | number;
export type ErrorClass = 'Retryable' | 'Redirect' | 'Fatal' | number;

export interface Hello {
  versions: number[];
  client: string;
}

export interface HelloOk {
  version: number;
  edge: string;
  server_time_ms: bigint;
}

export interface Intent {
  group: string;
  channel: string;
}

export interface Authenticate {
  token: string;
  device: string;
  opens: Intent[];
  capabilities: boolean;
}

export interface Welcome {
  session: bigint;
  user: string;
  user_number: bigint;
  server_time_ms: bigint;
  token_expires_ms: bigint;
  idempotency_window_ms: bigint;
  ping_interval_ms: number;
  body_bytes_max: number;
  requests_in_flight_max: number;
  subscriptions_max: number;
}

export interface CreateGroup {
  request: bigint;
  group: string;
}

export interface CreateChannel {
  request: bigint;
  group: string;
  channel: string;
}

export interface Join {
  request: bigint;
  group: string;
}

export interface Leave {
  request: bigint;
  group: string;
}

export interface Done {
  request: bigint;
}

export interface Quote {
  channel: string;
  number: bigint;
  epoch: number;
  seq: bigint;
}

export interface Qualities {
  content_type: string;
  quote: Quote | null;
  mention_all: boolean;
  mentioned_roles: string[];
  mentioned_user_groups: string[];
  mentioned_users: string[];
  uncounted: boolean;
  targets: string[];
  priority: number;
}

export interface Send {
  request: bigint;
  group: string;
  channel: string;
  client_message_id: bigint;
  first_attempt_ms: bigint;
  body: Uint8Array;
  qualities: Qualities | null;
  keys: string[];
  values: string[];
}

export interface Ack {
  request: bigint;
  channel: bigint;
  epoch: number;
  seq: bigint;
  ts: bigint;
  repeat: boolean;
  before: bigint;
}

export interface Subscribe {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  ts: bigint;
}

export interface Subscribed {
  request: bigint;
  group: string;
  channel_name: string;
  channel: bigint;
  epoch: number;
  seq: bigint;
  head: bigint;
  start: Start;
  ts: bigint;
}

export interface Unsubscribe {
  request: bigint;
  channel: bigint;
}

export interface Entry {
  seq: bigint;
  ts: bigint;
  kind: number;
  sender: string;
  sender_number: bigint;
  client_message_id: bigint;
  body: Uint8Array;
  target: bigint;
  version: bigint;
  hole: number;
  keys: string[];
  values: string[];
  removed: string[];
  keys_elsewhere: boolean;
  counted: bigint;
  qualities: Qualities | null;
}

export interface Deliver {
  channel: bigint;
  epoch: number;
  prev: bigint;
  entries: Entry[];
  oldest: bigint;
}

export interface ClientAck {
  channel: bigint;
  epoch: number;
  seq: bigint;
}

export interface Sync {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  limit: number;
  ts: bigint;
}

export interface History {
  request: bigint;
  group: string;
  channel: string;
  anchor: bigint;
  direction: Direction;
  limit: number;
  ts: bigint;
}

export interface Page {
  request: bigint;
  channel: bigint;
  epoch: number;
  prev: bigint;
  head: bigint;
  entries: Entry[];
  oldest: bigint;
}

export interface Ping {
  nonce: bigint;
}

export interface Pong {
  nonce: bigint;
  time_ms: bigint;
}

export interface Drain {
  deadline_ms: number;
  reason: string;
  edges: string[];
}

export interface Error {
  request: bigint;
  code: number;
  class: ErrorClass;
  message: string;
  retry_after_ms: number;
  scope: string;
  kind: string;
  limited_for_ms: number;
}

export interface Place {
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  ts: bigint;
}

export interface Resume {
  request: bigint;
  places: Place[];
}

export interface Kick {
  request: bigint;
  group: string;
  user: string;
}

export interface Mute {
  request: bigint;
  group: string;
  user: string;
  until_ms: bigint;
}

export interface Fenced {
  request: bigint;
  version: bigint;
  pending: string[];
  more: number;
}

export interface Ended {
  request: bigint;
  channel: bigint;
  epoch: number;
  seq: bigint;
  code: number;
  message: string;
}

export interface Change {
  request: bigint;
  group: string;
  channel: string;
  client_message_id: bigint;
  first_attempt_ms: bigint;
  epoch: number;
  target: bigint;
  kind: number;
  body: Uint8Array;
  keys: string[];
  values: string[];
  removed: string[];
  qualities: Qualities | null;
}

export interface Changes {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  from: bigint;
  to: bigint;
  since: bigint;
}

export interface ReadExpansion {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  after: string;
}

export interface Expansion {
  request: bigint;
  channel: bigint;
  epoch: number;
  seq: bigint;
  version: bigint;
  keys: string[];
  values: string[];
  more: boolean;
}

export interface QuerySend {
  request: bigint;
  group: string;
  channel: string;
  client_message_id: bigint;
}

export interface ReadMessages {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seqs: bigint[];
}

export interface Signal {
  request: bigint;
  group: string;
  channel: string;
  users: string[];
  content_type: string;
  priority: number;
  body: Uint8Array;
}

export interface Signalled {
  group: string;
  channel: string;
  sender: string;
  sender_number: bigint;
  sent_ms: bigint;
  content_type: string;
  body: Uint8Array;
}

export interface ReadMentions {
  request: bigint;
  group: string;
  since: string;
  newer: boolean;
  limit: number;
}

export interface Mention {
  channel: string;
  number: bigint;
  epoch: number;
  seq: bigint;
  ts: bigint;
  sender: string;
  sender_number: bigint;
  all: boolean;
  role: boolean;
  user_group: boolean;
  user: boolean;
}

export interface Mentioned {
  request: bigint;
  mentions: Mention[];
  next: string;
  more: boolean;
  missing: number;
}

export interface ReadVersions {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  from: bigint;
  to: bigint;
  since: bigint;
}

export interface Versions {
  request: bigint;
  channel: bigint;
  epoch: number;
  head: bigint;
  oldest: bigint;
  through: bigint;
  blocks: bigint[];
  versions: bigint[];
}

export interface Hide {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seqs: bigint[];
}

export interface ReadHidden {
  request: bigint;
  group: string;
  channel: string;
  after: bigint;
}

export interface Hidden {
  request: bigint;
  channel: bigint;
  epoch: number;
  seqs: bigint[];
  more: boolean;
}

export interface ReadChannels {
  request: bigint;
  group: string;
  after_name: string;
}

export interface ListedChannel {
  channel: string;
  number: bigint;
  private: boolean;
  archived: boolean;
}

export interface Channels {
  request: bigint;
  channels: ListedChannel[];
  default_channel: string;
  more: boolean;
}

export interface Service {
  serves: boolean;
  reason: string;
  edges: string[];
}

export interface ReadRights {
  request: bigint;
  group: string;
}

export interface Rights {
  request: bigint;
  permissions: string[];
  roles: string[];
  muted_until_ms: bigint;
}

export interface ReadGroups {
  request: bigint;
  after_name: string;
}

export interface Groups {
  request: bigint;
  groups: string[];
  more: boolean;
}

export interface MarkRead {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  generation: number;
  back: boolean;
}

export interface ReadUpTo {
  request: bigint;
  epoch: number;
  seq: bigint;
  generation: number;
}

export interface ReadUnread {
  request: bigint;
  group: string;
  after_name: string;
}

export interface UnreadChannel {
  channel: string;
  number: bigint;
  epoch: number;
  head: bigint;
  oldest: bigint;
  unread: bigint;
  read_epoch: number;
  read_seq: bigint;
  generation: number;
  mentions: bigint;
}

export interface Unread {
  request: bigint;
  channels: UnreadChannel[];
  more: boolean;
}

export interface ReadTotals {
  request: bigint;
  after_name: string;
}

export interface GroupTotal {
  group: string;
  unread: bigint;
  mentions: bigint;
}

export interface Totals {
  request: bigint;
  groups: GroupTotal[];
  more: boolean;
}

export interface ReadList {
  request: bigint;
  version: Uint8Array;
  live: boolean;
  titles: boolean;
}

export interface ListGroup {
  group: string;
  whole: boolean;
  rows: Uint8Array;
  title: string;
}

export interface List {
  request: bigint;
  version: Uint8Array;
  now_s: bigint;
  others: boolean;
  all: string[];
  groups: ListGroup[];
  more: boolean;
}

export interface KeepChannel {
  request: bigint;
  group: string;
  channel: string;
  change: number;
  epoch: number;
  seq: bigint;
  draft: Uint8Array;
}

export interface ReadDraft {
  request: bigint;
  group: string;
  channel: string;
}

export interface KeptDraft {
  request: bigint;
  draft: Uint8Array;
}

export interface NewsIndex {
  shard: number;
  index: bigint;
}

export interface MarkAllRead {
  request: bigint;
  version: Uint8Array;
  news: NewsIndex[];
}

export type ListChanged = Record<string, never>;

export interface ListNews {
  group: string;
  now_s: bigint;
  shard: number;
  index: bigint;
  rows: Uint8Array;
}

export interface ListRead {
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  generation: number;
}

export interface Capabilities {
  requests: number[];
}

export interface ReadMembers {
  request: bigint;
  group: string;
  channel: string;
  cursor: string;
  limit: number;
}

export interface Member {
  user: string;
  number: bigint;
  roles: string[];
}

export interface Members {
  request: bigint;
  members: Member[];
  next: string;
  count: bigint;
}

export interface FindMembers {
  request: bigint;
  group: string;
  users: string[];
}

export interface ReadProfiles {
  request: bigint;
  users: string[];
  watch: boolean;
}

export interface Profile {
  user: string;
  display_name: string;
  avatar_url: string;
  data: string;
}

export interface Profiles {
  request: bigint;
  profiles: Profile[];
}

export interface SetProfile {
  request: bigint;
  fields: number;
  display_name: string;
  avatar_url: string;
  data: string;
}

export interface ReadGroupProfile {
  request: bigint;
  group: string;
  channels: string[];
  watch: boolean;
}

export interface ChannelProfile {
  channel: string;
  title: string;
  topic: string;
}

export interface GroupProfile {
  request: bigint;
  title: string;
  topic: string;
  channels: ChannelProfile[];
}

export interface SetGroupProfile {
  request: bigint;
  group: string;
  channel: string;
  fields: number;
  title: string;
  topic: string;
}

export interface ProfilesChanged {
  users: string[];
  groups: string[];
  all: boolean;
}

/** All messages, by the names of their frame types. */
export interface Messages {
  Hello: Hello;
  HelloOk: HelloOk;
  Authenticate: Authenticate;
  Welcome: Welcome;
  CreateGroup: CreateGroup;
  CreateChannel: CreateChannel;
  Join: Join;
  Leave: Leave;
  Done: Done;
  Send: Send;
  Ack: Ack;
  Subscribe: Subscribe;
  Subscribed: Subscribed;
  Unsubscribe: Unsubscribe;
  Deliver: Deliver;
  ClientAck: ClientAck;
  Sync: Sync;
  History: History;
  Page: Page;
  Ping: Ping;
  Pong: Pong;
  Drain: Drain;
  Error: Error;
  Resume: Resume;
  Kick: Kick;
  Mute: Mute;
  Fenced: Fenced;
  Ended: Ended;
  Change: Change;
  Changes: Changes;
  ReadExpansion: ReadExpansion;
  Expansion: Expansion;
  QuerySend: QuerySend;
  ReadMessages: ReadMessages;
  Signal: Signal;
  Signalled: Signalled;
  ReadMentions: ReadMentions;
  Mentioned: Mentioned;
  ReadVersions: ReadVersions;
  Versions: Versions;
  Hide: Hide;
  ReadHidden: ReadHidden;
  Hidden: Hidden;
  ReadChannels: ReadChannels;
  Channels: Channels;
  Service: Service;
  ReadRights: ReadRights;
  Rights: Rights;
  ReadGroups: ReadGroups;
  Groups: Groups;
  MarkRead: MarkRead;
  ReadUpTo: ReadUpTo;
  ReadUnread: ReadUnread;
  Unread: Unread;
  ReadTotals: ReadTotals;
  Totals: Totals;
  ReadList: ReadList;
  List: List;
  KeepChannel: KeepChannel;
  ReadDraft: ReadDraft;
  KeptDraft: KeptDraft;
  MarkAllRead: MarkAllRead;
  ListChanged: ListChanged;
  ListNews: ListNews;
  ListRead: ListRead;
  Capabilities: Capabilities;
  ReadMembers: ReadMembers;
  Members: Members;
  FindMembers: FindMembers;
  ReadProfiles: ReadProfiles;
  Profiles: Profiles;
  SetProfile: SetProfile;
  ReadGroupProfile: ReadGroupProfile;
  GroupProfile: GroupProfile;
  SetGroupProfile: SetGroupProfile;
  ProfilesChanged: ProfilesChanged;
}

/** The requests that have one response, with its type. */
export interface Responses {
  CreateGroup: Done;
  CreateChannel: Done;
  Join: Done;
  Leave: Done;
  Send: Ack;
  Subscribe: Subscribed;
  Unsubscribe: Done;
  Sync: Page;
  History: Page;
  Kick: Fenced;
  Mute: Fenced;
  Change: Ack;
  Changes: Page;
  ReadExpansion: Expansion;
  QuerySend: Ack;
  ReadMessages: Page;
  Signal: Done;
  ReadMentions: Mentioned;
  ReadVersions: Versions;
  Hide: Done;
  ReadHidden: Hidden;
  ReadChannels: Channels;
  ReadRights: Rights;
  ReadGroups: Groups;
  MarkRead: ReadUpTo;
  ReadUnread: Unread;
  ReadTotals: Totals;
  ReadList: List;
  KeepChannel: Done;
  ReadDraft: KeptDraft;
  MarkAllRead: Done;
  ReadMembers: Members;
  FindMembers: Members;
  ReadProfiles: Profiles;
  SetProfile: Done;
  ReadGroupProfile: GroupProfile;
  SetGroupProfile: Done;
}

/** The fields of a message to send. An absent one has its default, and a number may stand for a bigint. */
export type Fields<Message> = { [Name in keyof Message]?: Input<Message[Name]> | undefined };
type Input<Value> = Value extends bigint ? bigint | number : Value extends (infer Item)[] ? readonly Input<Item>[] : Value;

/** The values of enums, in order. */
export const ENUMS: Record<string, string[]> = {"Start":["Resumed","Head","FullEpoch","FullAhead","FullFence","FullRetention"],"Direction":["After","Before"],"ErrorClass":["Retryable","Redirect","Fatal"]};

/** Each table: its name, its frame type if it has one, and its fields with their types. */
export const TABLES = `
Hello=1|versions:[h,client:s
HelloOk=2|version:h,edge:s,server_time_ms:l
Intent|group:s,channel:s
Authenticate=3|token:s,device:s,opens:[@Intent,capabilities:b
Welcome=4|session:l,user:s,user_number:l,server_time_ms:l,token_expires_ms:l,idempotency_window_ms:l,ping_interval_ms:i,body_bytes_max:i,requests_in_flight_max:i,subscriptions_max:i
CreateGroup=5|request:l,group:s
CreateChannel=6|request:l,group:s,channel:s
Join=7|request:l,group:s
Leave=8|request:l,group:s
Done=9|request:l
Quote|channel:s,number:l,epoch:i,seq:l
Qualities|content_type:s,quote:@Quote,mention_all:b,mentioned_roles:[s,mentioned_user_groups:[s,mentioned_users:[s,uncounted:b,targets:[s,priority:y
Send=10|request:l,group:s,channel:s,client_message_id:l,first_attempt_ms:l,body:[y,qualities:@Qualities,keys:[s,values:[s
Ack=11|request:l,channel:l,epoch:i,seq:l,ts:l,repeat:b,before:l
Subscribe=12|request:l,group:s,channel:s,epoch:i,seq:l,ts:l
Subscribed=13|request:l,group:s,channel_name:s,channel:l,epoch:i,seq:l,head:l,start:#Start,ts:l
Unsubscribe=14|request:l,channel:l
Entry|seq:l,ts:l,kind:y,sender:s,sender_number:l,client_message_id:l,body:[y,target:l,version:l,hole:y,keys:[s,values:[s,removed:[s,keys_elsewhere:b,counted:l,qualities:@Qualities
Deliver=15|channel:l,epoch:i,prev:l,entries:[@Entry,oldest:l
ClientAck=16|channel:l,epoch:i,seq:l
Sync=17|request:l,group:s,channel:s,epoch:i,seq:l,limit:i,ts:l
History=18|request:l,group:s,channel:s,anchor:l,direction:#Direction,limit:i,ts:l
Page=19|request:l,channel:l,epoch:i,prev:l,head:l,entries:[@Entry,oldest:l
Ping=20|nonce:l
Pong=21|nonce:l,time_ms:l
Drain=22|deadline_ms:i,reason:s,edges:[s
Error=23|request:l,code:h,class:#ErrorClass,message:s,retry_after_ms:i,scope:s,kind:s,limited_for_ms:i
Place|group:s,channel:s,epoch:i,seq:l,ts:l
Resume=24|request:l,places:[@Place
Kick=25|request:l,group:s,user:s
Mute=26|request:l,group:s,user:s,until_ms:l
Fenced=27|request:l,version:l,pending:[s,more:i
Ended=28|request:l,channel:l,epoch:i,seq:l,code:h,message:s
Change=29|request:l,group:s,channel:s,client_message_id:l,first_attempt_ms:l,epoch:i,target:l,kind:y,body:[y,keys:[s,values:[s,removed:[s,qualities:@Qualities
Changes=30|request:l,group:s,channel:s,epoch:i,from:l,to:l,since:l
ReadExpansion=31|request:l,group:s,channel:s,epoch:i,seq:l,after:s
Expansion=32|request:l,channel:l,epoch:i,seq:l,version:l,keys:[s,values:[s,more:b
QuerySend=34|request:l,group:s,channel:s,client_message_id:l
ReadMessages=33|request:l,group:s,channel:s,epoch:i,seqs:[l
Signal=36|request:l,group:s,channel:s,users:[s,content_type:s,priority:y,body:[y
Signalled=37|group:s,channel:s,sender:s,sender_number:l,sent_ms:l,content_type:s,body:[y
ReadMentions=38|request:l,group:s,since:s,newer:b,limit:i
Mention|channel:s,number:l,epoch:i,seq:l,ts:l,sender:s,sender_number:l,all:b,role:b,user_group:b,user:b
Mentioned=39|request:l,mentions:[@Mention,next:s,more:b,missing:i
ReadVersions=43|request:l,group:s,channel:s,epoch:i,from:l,to:l,since:l
Versions=44|request:l,channel:l,epoch:i,head:l,oldest:l,through:l,blocks:[l,versions:[l
Hide=40|request:l,group:s,channel:s,epoch:i,seqs:[l
ReadHidden=41|request:l,group:s,channel:s,after:l
Hidden=42|request:l,channel:l,epoch:i,seqs:[l,more:b
ReadChannels=45|request:l,group:s,after_name:s
ListedChannel|channel:s,number:l,private:b,archived:b
Channels=46|request:l,channels:[@ListedChannel,default_channel:s,more:b
Service=47|serves:b,reason:s,edges:[s
ReadRights=48|request:l,group:s
Rights=49|request:l,permissions:[s,roles:[s,muted_until_ms:l
ReadGroups=50|request:l,after_name:s
Groups=51|request:l,groups:[s,more:b
MarkRead=52|request:l,group:s,channel:s,epoch:i,seq:l,generation:i,back:b
ReadUpTo=53|request:l,epoch:i,seq:l,generation:i
ReadUnread=54|request:l,group:s,after_name:s
UnreadChannel|channel:s,number:l,epoch:i,head:l,oldest:l,unread:l,read_epoch:i,read_seq:l,generation:i,mentions:l
Unread=55|request:l,channels:[@UnreadChannel,more:b
ReadTotals=56|request:l,after_name:s
GroupTotal|group:s,unread:l,mentions:l
Totals=57|request:l,groups:[@GroupTotal,more:b
ReadList=58|request:l,version:[y,live:b,titles:b
ListGroup|group:s,whole:b,rows:[y,title:s
List=59|request:l,version:[y,now_s:l,others:b,all:[s,groups:[@ListGroup,more:b
KeepChannel=60|request:l,group:s,channel:s,change:y,epoch:i,seq:l,draft:[y
ReadDraft=61|request:l,group:s,channel:s
KeptDraft=62|request:l,draft:[y
NewsIndex|shard:i,index:l
MarkAllRead=63|request:l,version:[y,news:[@NewsIndex
ListChanged=64|
ListNews=65|group:s,now_s:l,shard:i,index:l,rows:[y
ListRead=66|group:s,channel:s,epoch:i,seq:l,generation:i
Capabilities=67|requests:[h
ReadMembers=68|request:l,group:s,channel:s,cursor:s,limit:i
Member|user:s,number:l,roles:[s
Members=69|request:l,members:[@Member,next:s,count:l
FindMembers=70|request:l,group:s,users:[s
ReadProfiles=71|request:l,users:[s,watch:b
Profile|user:s,display_name:s,avatar_url:s,data:s
Profiles=72|request:l,profiles:[@Profile
SetProfile=73|request:l,fields:y,display_name:s,avatar_url:s,data:s
ReadGroupProfile=74|request:l,group:s,channels:[s,watch:b
ChannelProfile|channel:s,title:s,topic:s
GroupProfile=75|request:l,title:s,topic:s,channels:[@ChannelProfile
SetGroupProfile=76|request:l,group:s,channel:s,fields:y,title:s,topic:s
ProfilesChanged=77|users:[s,groups:[s,all:b
`;
