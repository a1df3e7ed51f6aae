<vector xmlns:android="http://schemas.android.com/apk/res/android" android:width="24dp" android:height="24dp" android:viewportWidth="24" android:viewportHeight="24">
    <path android:fillColor="#3F5AA9" android:pathData="M3,4l19,8 -19,8v-6l11,-2 -11,-2z" />
</vector>
