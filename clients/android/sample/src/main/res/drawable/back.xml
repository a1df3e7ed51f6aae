<vector xmlns:android="http://schemas.android.com/apk/res/android" android:width="24dp" android:height="24dp" android:viewportWidth="24" android:viewportHeight="24">
    <path android:fillColor="#3F5AA9" android:pathData="M12,4l1.4,1.4L7.8,11H20v2H7.8l5.6,5.6L12,20l-8,-8z" />
</vector>
